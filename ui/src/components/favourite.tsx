// Adds a job to the favourites that the overview shows in this browser, or removes it.
import { setFavourite, favourites } from "../preferences";
import { jobID } from "./jobtable";

export function FavouriteButton({ job }: { job: { Namespace: string; ID: string } }) {
  const isFavourite = favourites().includes(jobID(job));
  return (
    <button
      class="btn"
      aria-pressed={isFavourite}
      title="Show this job on the overview"
      onClick={() => setFavourite(jobID(job), !isFavourite)}
    >
      <span aria-hidden="true">{isFavourite ? "★" : "☆"}</span> Favorite
    </button>
  );
}
