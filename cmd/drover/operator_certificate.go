package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/rule"
)

func newOperatorCertificate(a *app) *cobra.Command {
	return noun("certificate", "Manage the ACME certificates of the API and the web UI",
		"  drover operator certificate add drover.example.com\n  drover operator certificate list",
		newCertificateAdd(a), newCertificateList(a), newCertificateRemove(a))
}

func newCertificateAdd(a *app) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use:   "add <host>",
		Short: "Serve the API and the web UI under a host name, with an ACME certificate",
		Long: `Reserve a host name for the API and the web UI, order a certificate for it from
Let's Encrypt or the servers' ingress.acme.directory, and wait for it. The name must
resolve to servers, and the certificate authority must reach their port 80.

The certificate is renewed automatically. Run the command again to order one now.`,
		Example: "  drover operator certificate add drover.example.com",
		Args:    arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			host, err := rule.Host(args[0])
			if err != nil {
				return err
			}
			if _, err := c.AddAPICertificate(ctx, host, api.WriteOptions{}); err != nil {
				return err
			}
			if _, err := fmt.Fprintf(a.out, "Ordering a certificate for %s.\n", host); detach {
				return err
			}
			if err := a.awaitCertificate(ctx, c.APICertificates, host); err != nil {
				return fmt.Errorf("%w\n  The cluster keeps trying; `drover operator certificate remove %s` stops it",
					err, host)
			}
			return nil
		}),
	}
	cmd.Flags().BoolVar(&detach, "detach", false, "do not wait")
	return cmd
}

func newCertificateList(a *app) *cobra.Command {
	s := output{example: "Host"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List the API's certificates, and why orders have failed",
		Example: "  drover operator certificate list",
		Args:    arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := fetchAll(ctx, r, r.listed(), c.APICertificates)
			if err != nil {
				return err
			}
			table := a.certificateList(found)
			table.empty = "The API has no ACME certificate. Order one with `drover operator certificate add <host>`."
			table.columns = slices.DeleteFunc(table.columns, func(c column[api.Certificate]) bool {
				return c.head == "Namespace" || c.head == "Service"
			})
			return a.printCertificates(s, table)
		}),
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	return cmd
}

func newCertificateRemove(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "remove <host>",
		Short:   "Delete a certificate of the API and release its host name",
		Example: "  drover operator certificate remove drover.example.com",
		Args:    arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			if _, err := c.RemoveAPICertificate(ctx, args[0], api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.out, "Removed the certificate for %s.\n", args[0])
			return err
		}),
	}
}
