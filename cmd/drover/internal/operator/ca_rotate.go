package operator

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newCARotate(a *cli.App) *cobra.Command {
	var req api.RotateRequest
	var yes bool
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Rotate the cluster's CA and gossip key",
		Long: `Rotate the cluster's CA and gossip key. Nothing is restarted. Nodes that are offline
receive their new certificates when they reconnect.

The old CA signs the new one, so contexts and CA files keep working. A context
switches to the new CA the next time it is used, and trusts the old key until then.
A CA file trusts the old key until you replace it.

If the CA's key may have been stolen, use --distrust. The old CA then does not sign
the new one, with these consequences:

  * The contexts of all logged-in users on other machines, and all CA files, stop
    working until they are given the new certificate. Your contexts on this machine
    are updated automatically.
  * Nodes that are offline must join again.
  * Invitations become invalid.

Tokens stay valid in both cases.`,
		Example: "  drover operator ca rotate\n  drover operator ca rotate --distrust",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return (&rotation{app: a, c: c}).run(ctx, req, yes)
		}),
	}
	cmd.Flags().BoolVar(&req.Distrust, "distrust", false,
		"revoke trust in the current CA, for example if its key was stolen")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt of --distrust")
	return cmd
}

const distrustWarning = `Warning: with --distrust, contexts on other machines and the CA files of pipelines stop
working until they get the new CA certificate. This affects every logged-in user. Until
then they still trust the old key.
`

const distrustNextSteps = `
Save the new CA certificate, and give it to every user and pipeline:
  drover operator ca cert > drover-ca.pem
  drover context set <context> --ca-cert drover-ca.pem    # on each laptop; keeps the token
Tokens stay valid. Revoke those that may have been exposed: drover acl token delete <name>
`

const rotationNextSteps = `Contexts and CA files keep working. A context switches to the new CA when it is next used;
a CA file trusts the old key until you replace it: drover operator ca cert
`

// rotation rotates the CA and keeps this command and the local contexts connected during the change.
type rotation struct {
	app      *cli.App
	c        *api.Client
	cas      []*x509.Certificate // all CAs that the cluster has announced so far
	contexts []string            // names of the updated contexts
}

func (r *rotation) run(ctx context.Context, req api.RotateRequest, yes bool) error {
	a := r.app
	if info, err := r.c.AccessInfo(ctx); err == nil { // on failure, RotateKeys reports the error
		r.cas, _ = cli.ParseCertificates([]byte(info.CACert)) // an open cluster has none
	}
	if req.Distrust {
		fmt.Fprint(a.Err, distrustWarning)
		if down := r.withDownNodes(ctx, nil); len(down) > 0 {
			fmt.Fprintf(a.Err, "Nodes that are down will have to join again: %s.\n", cli.Join(nodeNames(down)))
		}
		if !yes {
			if err := a.Confirm("Rotate the CA?"); err != nil {
				return err
			}
		}
	}
	if _, err := r.c.RotateKeys(ctx, &req, api.WriteOptions{}); err != nil {
		return err
	}
	r.trustCurrentCAs(ctx, false) // trust both CAs while a connection verified by the old one is still open
	var skipped []api.KeysNode
	v, err := waitForKeys(ctx, a, r.c, func(v *api.KeysView) { skipped = v.Absent })
	if err != nil {
		if ctx.Err() != nil {
			fmt.Fprintln(a.Err, "The rotation continues on the servers; see `drover operator ca status`.")
		}
		return err
	}
	r.trustCurrentCAs(ctx, true)
	fmt.Fprint(a.Out, rotationResult(v.Members, r.withDownNodes(ctx, skipped), req.Distrust))
	for _, name := range r.contexts {
		fmt.Fprintf(a.Out, "Context %q now trusts only the new CA.\n", name)
	}
	nextSteps := rotationNextSteps
	if req.Distrust {
		nextSteps = distrustNextSteps
	}
	_, err = fmt.Fprint(a.Out, nextSteps)
	return err
}

// withDownNodes adds the nodes that are down to skipped. The servers list skipped members only during a step of the
// rotation, which may be shorter than the polling interval.
func (r *rotation) withDownNodes(ctx context.Context, skipped []api.KeysNode) []api.KeysNode {
	nodes, _, _ := api.All(ctx, r.c.Nodes, api.QueryOptions{}) // empty without the node:read capability
	for _, n := range nodes {
		known := slices.ContainsFunc(skipped, func(k api.KeysNode) bool { return k.ID == n.ID })
		if !known && (n.Status == state.NodeStatusDown || n.Status == state.NodeStatusDisconnected) {
			skipped = append(skipped, api.KeysNode{ID: n.ID, Name: n.Name})
		}
	}
	return skipped
}

// rotationResult returns a message that states how many members have the new keys, and what happens to the others.
func rotationResult(members int, skipped []api.KeysNode, distrust bool) string {
	if len(skipped) == 0 {
		return fmt.Sprintf("Rotated the keys of %s.\n", cli.Plural(members, "member"))
	}
	next := "Each receives the new keys when it reconnects."
	if distrust {
		next = "Each must join again, with a new invitation: drover invite"
	}
	return fmt.Sprintf("Rotated the keys of %d of %s. Skipped because they are down: %s.\n%s\n",
		max(members-len(skipped), 0), cli.Plural(members, "member"), cli.Join(nodeNames(skipped)), next)
}

// trustCurrentCAs makes this command, and all local contexts of the cluster, trust the CAs that the cluster currently
// announces. It reports problems only if final is set.
func (r *rotation) trustCurrentCAs(ctx context.Context, final bool) {
	a := r.app
	info, err := r.c.AccessInfo(ctx)
	if err != nil || info.CACert == "" {
		if final {
			fmt.Fprintln(a.Err, "Warning: the server did not send the new CA certificate; no context was updated.")
		}
		return
	}
	certs, _ := cli.ParseCertificates([]byte(info.CACert)) // UpdateCA ignores an invalid certificate
	if conn := a.Conn; conn != nil {
		conn.Verifier.Trust(append(slices.DeleteFunc(slices.Clone(conn.CA.Certs), trust.IsAuthority), certs...),
			conn.CA.System)
	}
	r.cas = append(r.cas, certs...)
	names, _ := a.ContextNames() // empty if the contexts cannot be read
	for _, name := range names {
		sameCluster := false
		err := a.UpdateContext(name, func(c *cli.SavedContext) {
			if sameCluster = c.Trusts(r.cas); sameCluster {
				c.UpdateCA(info.CACert)
			}
		})
		switch {
		case !sameCluster || !final:
		case err != nil:
			fmt.Fprintf(a.Err, "Warning: context %q still has the old CA: %s.\n", name, err)
		case !info.Rotating:
			r.contexts = append(r.contexts, name)
		}
	}
}
