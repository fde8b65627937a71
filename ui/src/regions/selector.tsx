import { allRegions, region, regionNames, regionURL } from "../region";
import { currentLocation } from "../router";

/** Loads the same list in another region, or its overview if there is no such list. */
export function RegionSelector() {
  const select = (field: HTMLSelectElement) => {
    const name = field.value;
    field.value = region; // the page shows this region until the other has loaded, and again after "back"

    const [first = "", id] = currentLocation.value.path;
    const exists = first === "jobs" || (name !== allRegions && id === undefined);
    location.assign(regionURL(name) + (exists ? encodeURIComponent(first) : ""));
  };

  return (
    <select class="field" aria-label="Region" value={region} onChange={(e) => select(e.currentTarget)}>
      <option value={allRegions}>All regions</option>
      {regionNames.map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}
