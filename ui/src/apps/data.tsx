import type { ApplicationView } from "../types";

export const DataTab = ({ app }: { app: ApplicationView }) => <p class="panel empty">Data of {app.Name}</p>;
