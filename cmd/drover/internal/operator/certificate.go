package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/cmd/drover/internal/ingress"
	"github.com/drover-io/drover/state/rule"
)

func newOperatorCertificate(a *cli.App) *cobra.Command {
	return cli.NewGroupCommand("certificate", "Manage the ACME certificates of the API and the web UI",
		"  drover operator certificate add drover.example.com\n  drover operator certificate list",
		newCertificateAdd(a), newCertificateList(a), newCertificateRemove(a))
}

func newCertificateAdd(a *cli.App) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use:   "add <host>",
		Short: "Serve the API and the web UI under a host name, with an ACME certificate",
		Long: `Reserve a host name for the API and the web UI, order a certificate for it from
Let's Encrypt or the servers' ingress.acme.directory, and wait until it is issued.
The name must resolve to the servers, and the CA must be able to reach their port 80.

The certificate is renewed automatically. To renew it now, run the command again.`,
		Example: "  drover operator certificate add drover.example.com",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			host, err := rule.ParseHost(args[0])
			if err != nil {
				return err
			}
			if _, err := c.AddAPICertificate(ctx, host, api.WriteOptions{}); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Ordering a certificate for %s.\n", host)
			if detach {
				return err
			}
			if err := ingress.WaitForCertificate(ctx, a, c.APICertificates, host); err != nil {
				return fmt.Errorf("%w\n  The cluster keeps retrying; to stop it, run `drover operator certificate "+
					"remove %s`",
					err, host)
			}
			return nil
		}),
	}
	cmd.Flags().BoolVar(&detach, "detach", false, "return without waiting for the certificate")
	return cmd
}

func newCertificateList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Host"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the API's certificates and any failed orders",
		Example: "  drover operator certificate list",
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := cli.FetchAll(ctx, r, r.ListOptions(), c.APICertificates)
			if err != nil {
				return err
			}
			table := ingress.CertificateList(a, found)
			table.Empty = "The API has no ACME certificate. Order one with `drover operator certificate add <host>`."
			table.Columns = slices.DeleteFunc(table.Columns, func(c cli.Column[api.Certificate]) bool {
				return c.Header == "Namespace" || c.Header == "Service"
			})
			return ingress.PrintCertificates(a, s, table)
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func newCertificateRemove(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "remove <host>",
		Short:   "Delete an API certificate and release its host name",
		Example: "  drover operator certificate remove drover.example.com",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.RemoveAPICertificate(ctx, args[0], api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Removed the certificate for %s.\n", args[0])
			return err
		}),
	}
}
