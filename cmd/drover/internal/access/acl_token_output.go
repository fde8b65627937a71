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
)

// createdToken is a new token with the connection settings that a CI pipeline needs.
type createdToken struct {
	api.NewACLToken
	Address string // for DROVER_ADDR: the servers' URLs, separated by commas
	CACert  string // for DROVER_CACERT, as PEM; empty if the servers do not use the cluster's CA
	// Namespace is for DROVER_NAMESPACE, if all policies of the token are limited to the same one.
	Namespace string `json:",omitempty"`

	customCert bool // the servers present an operator-provided certificate
}

// withConnectionInfo adds the server addresses and the CA certificate to a new token. The secret is shown only once, so
// a failed lookup only prints a warning. It also warns if the token ends with the caller's login.
func withConnectionInfo(ctx context.Context, a *cli.App, c *api.Client, t *api.NewACLToken) *createdToken {
	warnSignedIn(a, t.Issuer)
	out := &createdToken{NewACLToken: *t}
	if scopes := slices.Compact(cli.Names(t.Policies, api.PolicyScope)); len(scopes) == 1 && len(t.Roles) == 0 {
		out.Namespace = scopes[0]
	}

	info, err := c.AccessInfo(ctx)
	if err != nil {
		fmt.Fprintf(a.Err, "Warning: cannot get the servers' addresses and the CA certificate: %s.\n",
			cli.BriefError(err))
		return out
	}
	out.Address = serverAddresses(a, info)
	if out.customCert = info.CustomCertificate; !out.customCert {
		out.CACert = info.CACert
	}
	return out
}

// serverAddresses returns the URLs at which other machines reach the cluster, separated by commas.
func serverAddresses(a *cli.App, info *api.AccessInfo) string {
	var addrs []string
	if a.Conn != nil { // keep a load balancer or public address: the servers' own addresses may be unreachable
		addrs = slices.DeleteFunc(slices.Clone(a.Conn.URLs), func(addr string) bool {
			return !isRemoteURL(addr) || slices.Contains(info.Addresses, addr) || addr != a.AgentURL()
		})
	}
	return strings.Join(append(addrs, info.Addresses...), ",")
}

// isRemoteURL reports whether an agent's URL can also work on other machines.
func isRemoteURL(addr string) bool {
	u, err := url.Parse(addr)
	return err == nil && u.Scheme == "https" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback()
}

// revokeUnprinted deletes a new token whose secret could not be printed, and adds the outcome to cause. The token is
// unusable, and would make its name ambiguous after a retry.
func revokeUnprinted(ctx context.Context, c *api.Client, accessor string, cause error) error {
	if _, err := c.RevokeACLToken(ctx, accessor, api.WriteOptions{}); err != nil {
		return fmt.Errorf("%w\n  The token exists, but its secret is lost. Delete it: drover acl token delete %s",
			cause, accessor)
	}
	return fmt.Errorf("%w\n  The new token was deleted, because its secret could not be printed", cause)
}

// writeNewToken prints a new token. Scripts parse the output, so the fields must come first, and the only export line
// last.
func writeNewToken(w io.Writer, t *createdToken) error {
	if err := cli.WriteKeyValues(w, append([]string{"Accessor ID", t.AccessorID, "Secret ID", t.SecretID},
		tokenFields(&t.ACLTokenView)...)...); err != nil {
		return err
	}
	var text strings.Builder
	if t.Address != "" {
		text.WriteString("\nOn another machine, such as a CI runner, also set:\n  DROVER_ADDR=" + t.Address + "\n")
	}
	if t.Namespace != "" {
		text.WriteString("  DROVER_NAMESPACE=" + t.Namespace + "\n")
	}
	switch {
	case t.customCert:
		text.WriteString("The servers use a custom certificate. Use one of its names in the address. If its CA\nis " +
			"not publicly trusted, set DROVER_CACERT to that CA's certificate file.\n")
	case t.CACert != "":
		text.WriteString("  DROVER_CACERT=drover-ca.pem\n\nSave this CA certificate as drover-ca.pem:\n" + t.CACert)
	}
	text.WriteString("\nThe secret will not be shown again. To use it:\n  export DROVER_TOKEN=" + t.SecretID + "\n")
	_, err := io.WriteString(w, text.String())
	return err
}
