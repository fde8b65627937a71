import type { ApplicationView } from "../types";

export const SettingsTab = ({ app }: { app: ApplicationView }) => <p class="panel empty">Settings of {app.Name}</p>;
