// Who the reader is, with what they may do.
import { logOut, useSelf } from "../auth";
import { namespace } from "../overview";
import { date } from "../format";
import { Panel } from "./common";

const list = (names?: string[] | null) => names?.join(", ") || "none";

export function Access() {
  const { data: self } = useSelf(namespace.value);
  if (!self) return null;
  if (self.Open) {
    return (
      <Panel title="Access">
        <p class="hint">This cluster is open: whoever reaches this page may change everything.</p>
      </Panel>
    );
  }
  return (
    <Panel title="Access" end={self.AccessorID && <button class="btn" onClick={logOut}>Log out</button>}>
      <dl class="facts">
        <dt>You are</dt><dd>{self.Name || (self.AccessorID ? "a token without a name" : "anonymous")}</dd>
        {self.AccessorID && <><dt>Accessor ID</dt><dd class="mono">{self.AccessorID}</dd></>}
        {self.ExpirationTime && <><dt>Logged in until</dt><dd>{date(Date.parse(self.ExpirationTime) * 1e6)}</dd></>}
        {self.AccessorID && !self.Management && <><dt>Policies</dt><dd>{list([...(self.Policies ?? []), ...(self.Roles ?? [])])}</dd></>}
        <dt>You may</dt><dd>{self.Management ? "everything" : list(self.Capabilities)}</dd>
        {!self.Management && <><dt>In namespaces</dt><dd>{list(self.Namespaces)}</dd></>}
      </dl>
    </Panel>
  );
}
