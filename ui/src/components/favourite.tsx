// Adds an application or job to the favorites, which the first page lists first in this browser, or removes it.
import { setFavourite, favourites } from "../preferences";
import { jobID } from "./jobtable";

export function FavouriteButton({ job, iconOnly }: { job: { Namespace: string; ID: string }; iconOnly?: boolean }) {
  const isFavourite = favourites().includes(jobID(job));
  return (
    <button
      class={iconOnly ? "icon star" : "btn"}
      aria-label="Favorite"
      aria-pressed={isFavourite}
      title="Keep at the top of the applications"
      onClick={() => setFavourite(jobID(job), !isFavourite)}
    >
      <span aria-hidden="true">{isFavourite ? "★" : "☆"}</span>
      {!iconOnly && " Favorite"}
    </button>
  );
}
