// Names of audited actions. This file has no imports, so that tests can run it without a browser.

/** The verbs that end the names of routes. */
const verbs = new Set(
  `add adopt allow apply assign check configure convert create delete deny deregister detach dispatch drain exchange
  export fail force import join list move parse pause plan promote pull put read register remove renew resolve
  restart restore revert revoke rotate save scale set share signal start stop stream tag test unblock untag
  update`.split(/\s+/),
);

const irregular: Record<string, string> = {
  login: "Login",
  "acl.token.link": "Create login link",
  "agent.leave": "Leave cluster",
  "agent.force-leave": "Force agent to leave",
  "alloc.exec": "Exec in alloc",
  "alloc.port-forward": "Forward port of alloc",
  "alloc.fs.unpack": "Write alloc files",
  "audit.missing": "Missing records",
  "audit.suppressed": "Suppressed records",
  "backup.configure": "Configure backups",
  "backup.disable": "Disable backups",
  "backup.cancel": "Cancel a backup",
  "backup.resume": "Resume backups",
  "backup.compare": "Compare a backup",
  "backup.verify": "Verify backups",
  "node.eligibility": "Set node eligibility",
  "node.relay": "Set relay approval",
  "node.lost": "Declare node lost",
  "operator.recover": "Recover cluster",
  "operator.recovery-code": "Read recovery code",
  "operator.secure": "Secure cluster",
  "restart.cancel": "Cancel a restart",
  "restart.resume": "Resume a restart",
  "sso.begin": "Begin single sign-on",
  "sso.finish": "Single sign-on",
  "sso.pipeline": "Login of pipeline",
  "system.gc": "Collect garbage",
  "upgrade.finalize": "Finalize upgrade",
  "upgrade.rollback": "Roll back upgrade",
  "upgrade.upload": "Upload upgrade file",
  "volume.failover": "Fail over volume",
};

/** Turns the name of a command, such as "PutVariable", or of a route, such as "variable.read", into words. */
export function formatAction(name: string): string {
  if (Object.hasOwn(irregular, name)) return irregular[name]!;
  if (name.startsWith("alloc.fs.")) return "Read alloc files";
  const words = name.replace(/^operator\./, "").split(/[.-]|(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])/);
  if (/^[a-z]/.test(name) && verbs.has(words.at(-1)!)) words.unshift(words.pop()!);
  return words
    .map((w) => (/^(acl|csi|sso|ui|[A-Z]+)$/.test(w) ? w.toUpperCase() : w.toLowerCase()))
    .join(" ")
    .replace(/^./, (first) => first.toUpperCase());
}
