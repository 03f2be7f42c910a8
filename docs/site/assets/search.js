// A page at a file:// address may not start a worker from a file, but may start one from a string.
// hooks.py defines searchWorkerSource.
window.Worker = class extends Worker {
  constructor() {
    super(URL.createObjectURL(new Blob([searchWorkerSource])));
  }

  // Requires all words of a flag or a key, such as --allow-loss or raw.retain. A leading hyphen would otherwise exclude a word.
  postMessage(message) {
    if (typeof message.data === "string") {
      const requireWords = (name) => name.replace(/[.-]*(\w+)/g, " +$1");
      message = { ...message, data: message.data.replace(/--[\w-]+|\w+(\.\w+)+/g, requireWords).trim() };
    }
    super.postMessage(message);
  }
};
