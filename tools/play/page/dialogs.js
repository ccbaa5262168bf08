// The dialogs for choosing a lesson, opening and editing a script, and help.

import { button, byId, element } from "./elements.js";

const GESTURES =
  "Click a server or a client to control it. Click a link, or draw a line across several, to cut them. " +
  "Click an arrow on a link to gossip over it once. " +
  "Click a dotted line to restore it. Drag a client to another server. Click a line of the script to go back to it. " +
  "Click a message to see its contents. In a lesson, PageDown, → and Space go forward; PageUp and ← go back.";

const LESSON_REQUESTS = ["lesson", "exercise", "solution"]; // each has the `name` of a lesson

export class Dialogs {
  dialog = byId("dialog");
  error = element("p", { class: "error", role: "alert" });
  lessons = []; // [name, title, number of exercises]
  withGossip = []; // the names of the lessons whose text holds with gossip on
  commands = []; // [usage, summary]
  hasDraft = () => false; // whether the editor has changes that have been neither run nor cancelled

  /** `script` has the functions text, place, isUnsaved and save, `replace` of sender.js, and `lesson`, which returns the
   *  current lesson's name. */
  constructor(script) {
    this.script = script;
    const keepDraft = (event) => {
      if (!this.hasDraft()) return;
      event.preventDefault();
      if (!this.dialog.open) this.dialog.showModal(); // browsers let a second Escape close any dialog
      this.error.textContent = "Run your changes, or Cancel to discard them.";
    };
    for (const type of ["cancel", "close"]) this.dialog.addEventListener(type, keepDraft);
    addEventListener("beforeunload", keepDraft);
  }

  close() {
    this.hasDraft = () => false;
    this.dialog.close();
  }

  show(title, body, buttons = [], closeLabel = "Cancel") {
    const close = button(closeLabel, () => this.close());
    const heading = element("h2", { id: "dialog-title" }, title);
    this.error.textContent = "";
    this.close();
    this.dialog.replaceChildren(heading, body, this.error, element("div", { class: "row" }, close, buttons));
    this.dialog.showModal();
  }

  /** Sends a request, and closes the dialog unless it fails. */
  async submit(path, body) {
    try {
      const needsGossipOff = LESSON_REQUESTS.includes(path) && !this.withGossip.includes(body.name);
      if (needsGossipOff) await this.script.replace("gossip", { on: false });
      await this.script.replace(path, body);
      this.close();
      if (path !== "write") byId("narration").focus(); // on the dialog's button, Space would open it again
    } catch (error) {
      if (body instanceof File) this.showOpen(); // the old picker would ignore the same file
      if (!this.dialog.open) this.show("The script could not be opened", "", [], "Close");
      this.error.textContent = error.message;
    }
  }

  /** Sends a request that replaces the script, asking first if that would lose work. */
  async replaceScript(path, body) {
    const replace = () => this.submit(path, body);
    if (!(await this.script.isUnsaved())) return replace();
    const message = element("p", { role: "status" }, "It has changes that you have not saved.");
    const saveAndReplace = async () => {
      message.textContent = "The script is being checked and saved…";
      saveButton.disabled = true;
      const saved = await this.script.save();
      const isCancelled = !this.dialog.open || !message.isConnected;
      if (isCancelled) return;
      if (!saved.warning) return saved ? replace() : this.close();
      const warning = element("p", { role: "alert" }, saved.warning); // its notice goes with this script
      this.show("Saved with a warning", warning, [button("Continue", replace, { class: "main" })]);
    };
    const saveButton = button("Save", saveAndReplace, { class: "main" });
    this.show("Save your script first?", message, [button("Discard", replace), saveButton]);
  }

  showLessons() {
    const row = ([name, title, count]) => {
      const exercise = (_, number) =>
        button(`Exercise ${number + 1}`, () => this.replaceScript("exercise", { name, number }), {
          "aria-label": `Exercise ${number + 1} of ${title}`,
        });
      const isCurrent = name === this.script.lesson();
      const lesson = button(title, () => this.replaceScript("lesson", { name }), { "aria-current": isCurrent || null });
      return element("li", {}, lesson, Array.from({ length: count }, exercise));
    };
    this.show("Lessons", element("ul", {}, this.lessons.map(row)), [
      button("Free play", () => this.replaceScript("new"), { class: "outlined" }),
    ]);
  }

  /** Returns a function that opens the lesson after the current one, or null if there is none. */
  nextLesson() {
    const index = this.lessons.findIndex(([name]) => name === this.script.lesson());
    const [name] = (index >= 0 && this.lessons[index + 1]) || [];
    return name ? () => this.replaceScript("lesson", { name }) : null;
  }

  showOpen() {
    const onchange = () => {
      const [file] = picker.files;
      if (file) this.replaceScript(`open?${encodeURIComponent(file.name)}`, file);
    };
    const picker = element("input", { type: "file", hidden: "", onchange });
    this.show("Open a script", picker, [
      button("New script", () => this.replaceScript("new")),
      button("Choose a file…", () => picker.click(), { class: "main" }),
    ]);
  }

  showEditor() {
    let replaced = this.script.text();
    const editor = element("textarea", { "aria-label": "Script", spellcheck: "false" }, replaced);
    const original = editor.value;
    const run = () => {
      if (!this.hasDraft()) return this.close();
      if (replaced === this.script.text()) return this.submit("write", { text: editor.value, ...this.script.place() });
      replaced = this.script.text();
      this.error.textContent = "The script has changed since you opened the editor. Press Run again to replace it.";
    };
    this.show("Edit the script", editor, [button("Run", run, { class: "main" })]);
    this.hasDraft = () => editor.value !== original;
  }

  /** Explains one command, or all of them if `topic` is not a command. */
  showHelp(topic = "") {
    const matching = this.commands.filter(([usage]) => usage.split(" ")[0].toLowerCase() === topic.toLowerCase());
    const item = ([usage, summary]) => [element("dt", {}, element("code", {}, usage)), element("dd", {}, summary)];
    const list = element("dl", {}, (matching.length ? matching : this.commands).map(item));
    this.show("Help", element("div", {}, list, element("p", {}, GESTURES)), [], "Close");
  }
}
