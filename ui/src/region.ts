// The regions of `drover --region '*' ui`. The CLI serves each region's pages below its own path, and the selected
// region cannot change while a page is loaded. Queries and actions therefore never mix regions.

const settings = new URLSearchParams(document.querySelector<HTMLMetaElement>('meta[name="regions"]')?.content);

/** The region of the pages that combine all regions. */
export const allRegions = "*";

/** The selected region, or "" if an agent serves the page. */
export const region = settings.get("selected") ?? "";

export const regionNames = settings.getAll("name");

/** Returns the URL that a region's pages are below. */
export const regionURL = (name: string) => (name === allRegions ? "/ui/" : `/region/${encodeURIComponent(name)}/ui/`);

/** Returns a storage key or channel name that regions do not share. */
export const perRegion = (key: string) => (region ? `${region} ${key}` : key);

/** Browsers open six connections to a host for all tabs. A region also needs two for its events and logs. */
const maxReads = 3;

/**
 * Waits until the region may use another connection, so that a stalled region leaves some for the others. It returns
 * the function that releases the connection.
 */
export function reserveConnection(): Promise<() => void> {
  let reserved = false;
  return new Promise((resolve) => {
    for (let i = 0; i < maxReads; i++) {
      void navigator.locks.request(perRegion(`connection ${i}`), async () => {
        if (reserved) return;
        reserved = true;
        await new Promise<void>((release) => resolve(release));
      });
    }
  });
}
