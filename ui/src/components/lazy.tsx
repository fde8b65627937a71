// Lazy loading for components that most visits do not need.
import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ApiError } from "../api";
import { ErrorPanel } from "./common";

let styles: Promise<unknown> | undefined;

/** Loads the style sheet that all lazily loaded components share. */
function loadStyles() {
  return (styles ??= new Promise((resolve, reject) => {
    const link = document.createElement("link");
    link.rel = "stylesheet";
    link.href = document.querySelector<HTMLMetaElement>('meta[name="lazy-styles"]')!.content;
    link.onload = resolve;
    link.onerror = (e) => {
      styles = undefined;
      link.remove();
      reject(e);
    };
    document.head.append(link);
  }));
}

export function lazy<P extends object>(load: () => Promise<ComponentType<P>>): ComponentType<P> {
  let Loaded: ComponentType<P> | undefined;
  return function Lazy(props: P) {
    const [state, setState] = useState<"" | "loaded" | "failed">("");
    useEffect(() => {
      if (!Loaded)
        Promise.all([load(), loadStyles()]).then(
          ([c]) => {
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
            "Reload the page. The agent may be unreachable, or may have been upgraded.",
          )
        }
      />
    );
  };
}
