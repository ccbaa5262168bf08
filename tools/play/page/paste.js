// Intercepts text of several lines, which a browser would join into one in an <input>.

/** Calls `onLines` with the text that a field would hold, instead of letting several lines be pasted or dropped into it.
 *  The server splits that text, as it does a file. */
export function interceptLines(field, onLines) {
  const intercept = (event) => {
    const text = (event.clipboardData ?? event.dataTransfer)?.getData("text/plain") ?? event.data ?? "";
    const start = field.value.slice(0, field.selectionStart) + text;
    if (!/[\r\n]/.test(start.trim())) return;
    event.preventDefault();
    onLines((start + field.value.slice(field.selectionEnd)).trim());
  };
  for (const type of ["paste", "drop", "beforeinput"]) field.addEventListener(type, intercept);
}
