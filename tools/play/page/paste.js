// Intercepts text of several lines, which a browser would join into one in an <input>.

const LINE_END = /\r\n?|\n/;

/** Calls `onLines` with the lines that a field would hold, instead of letting several be pasted or dropped into it. */
export function interceptLines(field, onLines) {
  const intercept = (event) => {
    const text = (event.clipboardData ?? event.dataTransfer)?.getData("text/plain") ?? event.data ?? "";
    const start = field.value.slice(0, field.selectionStart) + text;
    if (!LINE_END.test(start.trim())) return;
    event.preventDefault();
    onLines((start + field.value.slice(field.selectionEnd)).trim().split(LINE_END));
  };
  for (const type of ["paste", "drop", "beforeinput"]) field.addEventListener(type, intercept);
}
