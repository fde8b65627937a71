// Accepting a user's invitation, as `drover login` does.
import { ApiError, write } from "./api";
import type { ACLTokenView } from "./types";

/** Returns the invitation in a pasted token, link or command. */
export const findInvitation = (text: string) => /\bdj1-[\w-]*/.exec(text)?.[0];

const hex = (bytes: Uint8Array) => Array.from(bytes, (b) => b.toString(16).padStart(2, "0")).join("");

/** crypto.randomUUID is unavailable behind a reverse proxy without TLS. */
const newID = () => hex(crypto.getRandomValues(new Uint8Array(16))).replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");

/** The client chooses the new token, so another attempt succeeds if the response to the first was lost. */
const attempts = new Map<string, { AccessorID: string; SecretID: string }>();

export type PersonalToken = ACLTokenView & { SecretID: string };

/** Exchanges an invitation, in the format of trust.Invitation.Token, for a token. */
export async function acceptInvitation(invitation: string): Promise<PersonalToken> {
  const encoded = invitation.slice("dj1-".length);
  if (encoded.length !== 72) throw new ApiError("invalid", "the invitation is not complete", "copy all of it");
  const data = atob(encoded.replaceAll("-", "+").replaceAll("_", "/"));
  const id = hex(Uint8Array.from(data.slice(0, 4), (c) => c.charCodeAt(0)));

  const token = attempts.get(id) ?? { AccessorID: newID(), SecretID: newID() };
  attempts.set(id, token);
  const view = await write<ACLTokenView>("v1/login", { Invitation: id, Secret: btoa(data.slice(4, 20)), ...token });
  return { ...view, ...token };
}
