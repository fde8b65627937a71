package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

func newCA(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("ca", "Manage the cluster's certificate authority (CA)",
		"  drover operator ca cert\n  drover operator ca status\n  drover operator ca rotate",
		newCACert(a), newCAStatus(a), newCARotate(a))
}

func newCACert(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "CACert"}
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Print the cluster's CA certificate",
		Long: `Print the cluster's CA certificate in PEM format, for use with --ca-cert,
DROVER_CACERT, NOMAD_CACERT or curl --cacert. During a rotation, the output contains
both the old and the new certificate. The certificate is not secret, and reading it
does not require a token.`,
		Example:    "  drover operator ca cert > drover-ca.pem",
		SuggestFor: []string{"certificate", "show", "get", "export", "print", "root", "pem"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			info, err := c.AccessInfo(ctx)
			switch {
			case err != nil:
				return err
			case info.CACert == "":
				return errors.New("this cluster is open and has no CA\n  `drover operator secure` creates one")
			case info.Rotating:
				fmt.Fprintln(a.Err, "Warning: the CA is being rotated, so the output contains both the old and the "+
					"new certificate. Print it again after the rotation to drop the old one.")
			}
			if info.CustomCertificate {
				fmt.Fprintln(a.Err, "Warning: this server presents users with the certificate from its tls block, "+
					"which is not signed by this CA.")
			}
			return s.Print(a.Out, info, func(w io.Writer) error {
				_, err := io.WriteString(w, info.CACert)
				return err
			})
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func newCAStatus(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Secured"}
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show whether the cluster is secure, and the progress of a key rotation",
		Example: "  drover operator ca status",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			v, err := c.Keys(ctx)
			if err != nil {
				return err
			}
			if v.Step == "" {
				v.Waiting = nil // a node that has just joined does not indicate a rotation
			}
			return s.Print(a.Out, v, func(w io.Writer) error {
				return cli.WriteKeyValues(w, "Secure", cli.YesNo(v.Secured), "Members", strconv.Itoa(v.Members),
					"New Keys", describeKeysStep(v.Step),
					"Waiting For", cli.OrDash(strings.Join(nodeNames(v.Waiting), ", ")),
					"Without Keys", cli.OrDash(strings.Join(nodeNames(v.Absent), ", ")))
			})
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func describeKeysStep(step string) string {
	switch step {
	case state.KeysLearn:
		return "being distributed to agents"
	case state.KeysUse:
		return "in use; agents still accept the old keys"
	}
	return "-"
}
