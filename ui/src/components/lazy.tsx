// Lazy loading for components that most visits do not need.
import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError } from "../api";
import { ErrorPanel } from "./common";

export function lazy<P extends object>(load: () => Promise<ComponentType<P>>): ComponentType<P> {
  let Loaded: ComponentType<P> | undefined;
  return function Lazy(props: P) {
    const [state, setState] = useState<"" | "loaded" | "failed">("");
    useEffect(() => {
      if (!Loaded)
        load().then(
          (c) => {
            Loaded = c;
            setState("loaded");
          },
          () => setState("failed"),
        );
    }, []);
    if (Loaded) return <Loaded {...props} />;
    if (state !== "failed") return null;
    return (
      <ErrorPanel
        error={
          new ApiError(
            "gone",
            "Failed to load this part of the page",
            "Reload the page. The agent may have been upgraded.",
          )
        }
      />
    );
  };
}
