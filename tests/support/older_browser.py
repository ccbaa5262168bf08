"""Make a browser look three years older to a page's scripts. Every test of the report and of play runs in one.

The list follows MDN's compatibility data: these functions are missing in Chrome 120, Firefox 121 or Safari 16.4.
"""

WITHOUT_NEWER_FUNCTIONS = """{
    const newer = [
        [AbortSignal, "any"],
        [Array, "fromAsync"],
        [ArrayBuffer.prototype, "resize transfer transferToFixedLength"],
        [Blob.prototype, "bytes"],
        [Document.prototype, "caretPositionFromPoint startViewTransition"],
        [Element.prototype, "getHTML moveBefore setHTML setHTMLUnsafe"],
        [Error, "isError"],
        [Intl, "DurationFormat Segmenter"],
        [Iterator.prototype, "drop every filter find flatMap forEach includes join map reduce some take toArray"],
        [Map, "groupBy"],
        [Map.prototype, "getOrInsert getOrInsertComputed"],
        [Math, "sumPrecise"],
        [Object, "groupBy"],
        [Promise, "try withResolvers"],
        [ReadableStream, "from"],
        [RegExp, "escape"],
        [Response.prototype, "bytes"],
        [Set.prototype, "difference intersection isDisjointFrom isSubsetOf isSupersetOf symmetricDifference union"],
        [Uint8Array, "fromBase64 fromHex"],
        [Uint8Array.prototype, "setFromBase64 setFromHex toBase64 toHex"],
        [URL, "canParse parse"],
        [globalThis, "Float16Array Iterator Temporal"],
    ];
    for (const [owner, names] of newer) for (const name of names.split(" ")) delete owner[name];
    const parse = JSON.parse; // A reviver didn't get the source text of a value.
    JSON.parse = (text, reviver) => parse(text, reviver && ((key, value) => reviver(key, value)));
}"""
"""An init script."""
