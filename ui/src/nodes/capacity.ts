// Room for what somebody wants to run, as the scheduler finds it.
import { useEffect, useState } from "preact/hooks";
import { Failure, write } from "../api";
import { asked } from "../router";
import type { Room } from "../types";
import { count, counted } from "../format";

/** What the address of the page asks for. */
export interface Ask {
  MemoryMB: number;
  CPU: number;
  Count: number;
}

export function askHere(): Ask | null {
  const number = (name: string) => Math.max(0, Math.floor(Number(asked(name))) || 0);
  const ask = { MemoryMB: number("need"), CPU: number("cpu"), Count: Math.max(1, number("count")) };
  return ask.MemoryMB + ask.CPU > 0 ? ask : null;
}

const pause = 250; // after the last letter

/** Asks again when the cluster has changed, which the index says. */
export function useRoom(ask: Ask | null, index: number): { room?: Room; error?: Failure } {
  const [answer, set] = useState<{ of?: string; room?: Room; error?: Failure }>({});
  const body = ask && JSON.stringify(ask);
  useEffect(() => {
    if (!ask) return;
    let mine = true;
    const timer = setTimeout(async () => {
      const next = await write<Room>("v1/room?stale", { ...ask, MaxNodes: 10_000 }).then((room) => ({ room }))
        .catch((e) => ({ error: e instanceof Failure ? e : new Failure("bug", String(e)) }));
      if (mine) set({ of: body!, ...next });
    }, answer.of ? pause : 0);
    return () => ((mine = false), clearTimeout(timer));
  }, [body, index]);
  return answer.of === body ? answer : {};
}

/** "512 MiB and 500 MHz" */
export const askWords = (a: Ask) =>
  [a.MemoryMB > 0 && `${count(a.MemoryMB)} MiB`, a.CPU > 0 && `${count(a.CPU)} MHz`].filter(Boolean).join(" and ");

/** The answer in a sentence. */
export function roomWords(ask: Ask, r: Room): string {
  const near = r.NearestMiss;
  const nearest = near ? ` ${near.NodeName} comes nearest: ${near.Failed?.join("; ")}.` : "";
  if (r.Fit === 0) return `No node has ${askWords(ask)} free.${nearest}`;
  const all = `${counted(r.Fit, "allocation")} of ${askWords(ask)} would fit, on ${count(r.NodesFeasible)} of ${counted(r.NodesEvaluated, "node")}.`;
  return r.Fit < r.Count ? `Only ${all}${nearest}` : all;
}

/** The command that asks the same. */
export const roomCommand = (a: Ask) =>
  ["drover node room", a.MemoryMB > 0 && `--memory ${a.MemoryMB}`, a.CPU > 0 && `--cpu ${a.CPU}`,
    a.Count > 1 && `--count ${a.Count}`].filter(Boolean).join(" ");
