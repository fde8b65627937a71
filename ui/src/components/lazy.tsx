// Pages that few visits need are loaded when they are first shown.
import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Failure } from "../api";
import { Trouble } from "./common";

export function later<P extends object>(load: () => Promise<ComponentType<P>>): ComponentType<P> {
  let Loaded: ComponentType<P> | undefined;
  return function Later(props: P) {
    const [state, setState] = useState<"" | "here" | "failed">("");
    useEffect(() => {
      if (!Loaded) load().then((c) => ((Loaded = c), setState("here")), () => setState("failed"));
    }, []);
    if (Loaded) return <Loaded {...props} />;
    if (state !== "failed") return null;
    return <Trouble error={new Failure("gone", "This part of the page cannot be loaded", "Load the page again: the agent may have another version now.")} />;
  };
}
