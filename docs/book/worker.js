// Search runs in a web worker, which browsers refuse to start from a local file. Emulate the worker with an iframe.
// scripts/book.py puts this into each page in front of Material's own script.
if (location.protocol === "file:") {
  window.Worker = class extends EventTarget {
    #frame = document.createElement("iframe");
    #waiting = [];

    constructor(url) {
      super();
      this.#frame.hidden = true;
      document.body.append(this.#frame);
      this.#frame.contentDocument.open();
      this.#frame.contentDocument.write("<!doctype html><body></body>");
      this.#frame.contentDocument.close();
      const inside = this.#frame.contentWindow;
      const load = (address) =>
        new Promise((done, fail) => {
          const script = inside.document.createElement("script");
          script.src = address;
          script.onload = done;
          script.onerror = fail;
          inside.document.body.append(script);
        });
      inside.postMessage = (data) => this.#tell(data);
      inside.importScripts = (...addresses) =>
        addresses.reduce((before, address) => before.then(() => load(address)), Promise.resolve());
      load(new URL(url, document.baseURI).href).then(() => {
        const waiting = this.#waiting;
        this.#waiting = null;
        waiting.forEach((data) => this.postMessage(data));
      });
    }

    postMessage(data) {
      if (this.#waiting) this.#waiting.push(data);
      else this.#frame.contentWindow.dispatchEvent(new MessageEvent("message", { data }));
    }

    terminate() {
      this.#frame.remove();
    }

    #tell(data) {
      const event = new MessageEvent("message", { data });
      this.dispatchEvent(event);
      this.onmessage?.(event);
    }
  };
}

// In a query, "-" excludes a word and "--" is a syntax error. Search for an option such as --fsync by its name.
window.Worker = class extends window.Worker {
  postMessage(message) {
    const isQuery = typeof message.data === "string";
    super.postMessage(isQuery ? { ...message, data: message.data.replace(/-{2,}/g, " ") } : message);
  }
};
