package access

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
)

// createdToken is a new token with the rest of what a pipeline needs.
type createdToken struct {
	api.NewACLToken
	Address string // for DROVER_ADDR: the servers' URLs, separated by commas
	CACert  string // for DROVER_CACERT, as PEM; empty if the servers do not use the cluster's CA

	custom bool // the servers present the operator's certificate
}

// withAccess adds the addresses and the CA certificate to a new token. The secret is shown only once, so a failure is
// only a warning.
func withAccess(ctx context.Context, a *cli.App, c *api.Client, t *api.NewACLToken) *createdToken {
	out := &createdToken{NewACLToken: *t}
	info, err := c.AccessInfo(ctx)
	if err != nil {
		fmt.Fprintf(a.Err, "Warning: cannot get the servers' addresses and the CA certificate: %s.\n",
			humanize.BriefError(err))
		return out
	}
	var addrs []string
	if a.Conn != nil { // a load balancer or a public address, through which the servers' own may not be reachable
		addrs = slices.DeleteFunc(slices.Clone(a.Conn.URLs), func(addr string) bool {
			u, err := url.Parse(addr)
			return err != nil || u.Scheme != "https" || slices.Contains(info.Addresses, addr) ||
				u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback() || addr != a.AgentURL()
		})
	}
	out.Address = strings.Join(append(addrs, info.Addresses...), ",")
	if out.custom = info.CustomCertificate; !out.custom {
		out.CACert = info.CACert
	}
	return out
}

// revokeUnprinted deletes a new token whose secret could not be printed, and adds the outcome to cause. Nobody could
// use that token, and it would make its name ambiguous after the next attempt.
func revokeUnprinted(ctx context.Context, c *api.Client, accessor string, cause error) error {
	if _, err := c.RevokeACLToken(ctx, accessor, api.WriteOptions{}); err != nil {
		return fmt.Errorf("%w\n  The token exists, but its secret is lost. Delete it: drover acl token delete %s",
			cause, accessor)
	}
	return fmt.Errorf("%w\n  The new token was deleted, because its secret could not be printed", cause)
}

// writeNewToken keeps the facts first and the export line last, and adds no other export line: scripts parse those.
func writeNewToken(w io.Writer, t *createdToken) error {
	if err := cli.WriteKeyValues(w, append([]string{"Accessor ID", t.AccessorID, "Secret ID", t.SecretID},
		tokenFacts(&t.ACLTokenView)...)...); err != nil {
		return err
	}
	var text strings.Builder
	if t.Address != "" {
		text.WriteString("\nOn another machine, such as a CI runner, also set:\n  DROVER_ADDR=" + t.Address + "\n")
	}
	switch {
	case t.custom:
		text.WriteString("The servers present your own certificate. Use a name from it in the address and,\n" +
			"if its CA is not a public one, set DROVER_CACERT to that CA's file.\n")
	case t.CACert != "":
		text.WriteString("  DROVER_CACERT=drover-ca.pem\n\nSave this CA certificate as drover-ca.pem:\n" + t.CACert)
	}
	text.WriteString("\nThe secret is not shown again. To use it:\n  export DROVER_TOKEN=" + t.SecretID + "\n")
	_, err := io.WriteString(w, text.String())
	return err
}
