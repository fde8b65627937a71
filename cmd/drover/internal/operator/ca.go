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
	"github.com/drover-io/drover/cmd/drover/internal/humanize"
	"github.com/drover-io/drover/state"
)

func newCA(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("ca", "Manage the cluster's certificate authority",
		"  drover operator ca cert\n  drover operator ca status\n  drover operator ca rotate",
		newCACert(a), newCAStatus(a), newCARotate(a))
}

func newCACert(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "CACert"}
	cmd := &cobra.Command{
		Use:   "cert",
		Short: "Print the cluster's CA certificate",
		Long: `Print the cluster's CA certificate as PEM, for --ca-cert, DROVER_CACERT, NOMAD_CACERT
or curl --cacert. During a rotation it prints the old and the new one. The certificate
is not secret, and reading it needs no token.`,
		Example:    "  drover operator ca cert > drover-ca.pem",
		SuggestFor: []string{"certificate", "show", "get", "export", "print", "root", "pem"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			info, err := c.AccessInfo(ctx)
			switch {
			case errors.Is(err, &api.Error{Code: api.CodeNoRoute}):
				return errors.New("the agent runs an older version, which cannot print its CA certificate\n" +
					"  Upgrade it, or use `drover login`")
			case err != nil:
				return err
			case info.CACert == "":
				return errors.New("this cluster is open and has no CA\n  `drover operator secure` creates one")
			case info.Rotating:
				fmt.Fprintln(a.Err, "Warning: the CA is being replaced, so this is the old and the new certificate. "+
					"Print it again afterwards to drop the old one.")
			}
			if info.CustomCertificate {
				fmt.Fprintln(a.Err, "Warning: this server presents the certificate of its tls block to users, "+
					"which this CA has not signed.")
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
		Short:   "Show whether the cluster is secure, and who lacks its newest keys",
		Example: "  drover operator ca status",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			v, err := c.Keys(ctx)
			if err != nil {
				return err
			}
			if v.Step == "" {
				v.Waiting = nil // a node that has just joined is no unfinished rotation
			}
			return s.Print(a.Out, v, func(w io.Writer) error {
				return cli.WriteKeyValues(w, "Secure", humanize.YesNo(v.Secured), "Members", strconv.Itoa(v.Members),
					"New Keys", keysStep(v.Step),
					"Waiting For", humanize.OrDash(strings.Join(keysNames(v.Waiting), ", ")),
					"Without Keys", humanize.OrDash(strings.Join(keysNames(v.Absent), ", ")))
			})
		}),
	}
	s.AddJSONFlags(cmd)
	return cmd
}

func keysStep(step string) string {
	switch step {
	case state.KeysLearn:
		return "agents learn them"
	case state.KeysUse:
		return "agents use them, and still know the old ones"
	}
	return "-"
}
