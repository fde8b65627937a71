import type { ApplicationView } from "../types";

export const ReleasesTab = ({ app }: { app: ApplicationView }) => <p class="panel empty">Releases of {app.Name}</p>;
