package operator

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/internal/clienttls"
	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/trust"
)

func newCARotate(a *cli.App) *cobra.Command {
	var req api.RotateRequest
	var yes bool
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the cluster's CA and gossip key",
		Long: `Replace the cluster's CA and gossip key. Nothing is restarted, and nodes that are off
get their new certificates when they return.

The old CA signs the new one, so contexts and CA files keep working. A context
switches to the new CA the next time it is used. Until then it still trusts the old
key, and so does a CA file until you replace it.

If the CA's key may have been stolen, use --distrust. Then nothing links the old CA
to the new one: contexts on other machines and CA files stop working until they get
the new certificate, nodes that are off must join again, and invitations become
invalid. Tokens stay valid either way.`,
		Example: "  drover operator ca rotate\n  drover operator ca rotate --distrust",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			return (&rotation{app: a, c: c}).run(ctx, req, yes)
		}),
	}
	cmd.Flags().BoolVar(&req.Distrust, "distrust", false, "the current key may be stolen: trust nothing that it signed")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "with --distrust, do not ask for confirmation on a terminal")
	return cmd
}

const distrustWarning = `Warning: with --distrust, contexts on other machines and the CA files of pipelines stop
working until they get the new CA certificate. Until then they still trust the old key.
`

const afterDistrust = `
Save the new CA certificate, and give it to every user and pipeline:
  drover operator ca cert > drover-ca.pem
  drover context set <context> --ca-cert drover-ca.pem    # on each laptop; keeps the token
Tokens stay valid. Revoke those that may have been exposed: drover acl token delete <name>
`

const afterRotation = `Contexts and CA files keep working. A context switches to the new CA when it is next used;
a CA file trusts the old key until you replace it: drover operator ca cert
`

// rotation replaces the CA, and keeps this command and this machine's contexts connected meanwhile.
type rotation struct {
	app      *cli.App
	c        *api.Client
	cas      []*x509.Certificate // that the cluster has announced so far
	contexts []string            // that were updated
}

func (r *rotation) run(ctx context.Context, req api.RotateRequest, yes bool) error {
	a := r.app
	if info, err := r.c.AccessInfo(ctx); err == nil { // the rotation reports what is wrong
		r.cas, _ = clienttls.Parse([]byte(info.CACert)) // an open cluster has none
	}
	if req.Distrust {
		fmt.Fprint(a.Err, distrustWarning)
		if down := r.withDownNodes(ctx, nil); len(down) > 0 {
			fmt.Fprintf(a.Err, "Nodes that are down will have to join again: %s.\n", humanize.Join(keysNames(down)))
		}
		if !yes && cli.IsTerminal(a.In) {
			if err := a.Confirm("Replace the CA?"); err != nil {
				return err
			}
		}
	}
	if _, err := r.c.RotateKeys(ctx, &req, api.WriteOptions{}); err != nil {
		return err
	}
	r.adopt(ctx, false) // both CAs, while a connection that the old one verified is open
	var skipped []api.KeysNode
	v, err := followKeys(ctx, a, r.c, func(v *api.KeysView) { skipped = v.Absent })
	if err != nil {
		if ctx.Err() != nil {
			fmt.Fprintln(a.Err, "The rotation continues on the servers; see `drover operator ca status`.")
		}
		return err
	}
	r.adopt(ctx, true)
	fmt.Fprint(a.Out, rotationResult(v.Members, r.withDownNodes(ctx, skipped), req.Distrust))
	for _, name := range r.contexts {
		fmt.Fprintf(a.Out, "Context %q now trusts only the new CA.\n", name)
	}
	after := afterRotation
	if req.Distrust {
		after = afterDistrust
	}
	_, err = fmt.Fprint(a.Out, after)
	return err
}

// withDownNodes adds the nodes that are down to skipped. The servers name skipped members only during a step of the
// rotation, which may be shorter than the polling interval.
func (r *rotation) withDownNodes(ctx context.Context, skipped []api.KeysNode) []api.KeysNode {
	nodes, _, _ := api.All(ctx, r.c.Nodes, api.QueryOptions{}) // none without node:read
	for _, n := range nodes {
		known := slices.ContainsFunc(skipped, func(k api.KeysNode) bool { return k.ID == n.ID })
		if !known && (n.Status == state.NodeStatusDown || n.Status == state.NodeStatusDisconnected) {
			skipped = append(skipped, api.KeysNode{ID: n.ID, Name: n.Name})
		}
	}
	return skipped
}

// rotationResult says how many members have the new keys, and what happens to the others.
func rotationResult(members int, skipped []api.KeysNode, distrust bool) string {
	if len(skipped) == 0 {
		return fmt.Sprintf("Replaced the keys of %s.\n", humanize.Plural(members, "member"))
	}
	next := "Each gets the new keys when it returns."
	if distrust {
		next = "Each must join again, with a new invitation: drover invite"
	}
	return fmt.Sprintf("Replaced the keys of %d of %s. Skipped because they are down: %s.\n%s\n",
		max(members-len(skipped), 0), humanize.Plural(members, "member"), humanize.Join(keysNames(skipped)), next)
}

// adopt trusts the CAs that the cluster announces now, in this command and in all contexts of the cluster.
func (r *rotation) adopt(ctx context.Context, last bool) {
	a := r.app
	info, err := r.c.AccessInfo(ctx)
	if err != nil || info.CACert == "" {
		if last {
			fmt.Fprintln(a.Err, "Warning: the server did not send the new CA certificate; no context was updated.")
		}
		return
	}
	certs, _ := clienttls.Parse([]byte(info.CACert)) // learnCA ignores a damaged one
	if conn := a.Conn; conn != nil {
		conn.Verifier.Trust(append(slices.DeleteFunc(slices.Clone(conn.CA.Certs), trust.IsAuthority), certs...),
			conn.CA.System)
	}
	r.cas = append(r.cas, certs...)
	names, _ := a.ContextNames() // none that can be read
	for _, name := range names {
		ours := false
		err := a.UpdateContext(name, func(c *cli.SavedContext) {
			if ours = c.Trusts(r.cas); ours {
				c.UpdateCA(info.CACert)
			}
		})
		switch {
		case !ours || !last:
		case err != nil:
			fmt.Fprintf(a.Err, "Warning: context %q still has the old CA: %s.\n", name, err)
		case !info.Rotating:
			r.contexts = append(r.contexts, name)
		}
	}
}
