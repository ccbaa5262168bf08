// Keeps the selected event and the view settings in the URL fragment.

/** Parses the fragment of a URL into {at, view, axis, zoom, key}. Missing or invalid fields are undefined. */
export function readPermalink(url) {
  const params = new URLSearchParams(new URL(url).hash.slice(1));
  const number = (name) => (/^\d+(\.\d+)?$/.test(params.get(name) ?? "") ? Number(params.get(name)) : undefined);
  return {
    at: number("at"),
    zoom: number("zoom"),
    view: ["diagram", "bars"].find((view) => view === params.get("view")),
    axis: ["order", "time"].find((axis) => axis === params.get("axis")),
    key: params.get("key") ?? undefined,
  };
}

const THROTTLE = 500; // milliseconds; browsers reject more frequent URL changes, as when a key is held down

let isScheduled = false;

/** Schedules an update of the URL fragment. */
export function writePermalink(diagram) {
  if (isScheduled) return;
  isScheduled = true;
  setTimeout(() => {
    isScheduled = false;
    const hash = hashOf(diagram);
    if (hash !== location.hash) setAddress(hash);
  }, THROTTLE);
}

/** Replaces the URL if the browser allows it. */
export function setAddress(address) {
  try {
    history.replaceState(null, "", address);
  } catch {
    // The URL keeps pointing to the previous selection, which is harmless.
  }
}

function hashOf({ selected, layout }) {
  const params = new URLSearchParams();
  if (selected !== null) params.set("at", selected);
  if (layout.view !== "diagram") params.set("view", layout.view);
  if (layout.axis !== "order") params.set("axis", layout.axis);
  if (Math.abs(layout.zoom - 1) > 1e-3) params.set("zoom", layout.zoom.toPrecision(4));
  if (layout.key) params.set("key", layout.key);
  return `#${params}`;
}
