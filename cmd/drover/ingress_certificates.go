package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/internal/rule"
)

func newIngressCertificates(a *app) *cobra.Command {
	s := output{example: "Host"}
	r := &query{app: a}
	cmd := &cobra.Command{
		Use:        "certificates",
		Short:      "List the certificates that the cluster orders, and why some fail",
		Example:    "  drover ingress certificates\n  drover ingress certificates -A -o wide",
		SuggestFor: []string{"certs", "cert", "tls", "acme"},
		Args:       arguments(0, 0),
		RunE: a.ask(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := fetchAll(ctx, r, r.listed(), c.Certificates)
			if err != nil {
				return err
			}
			return a.printCertificates(s, a.certificateList(found))
		}),
	}
	s.addFlags(cmd)
	r.addFlags(cmd)
	r.addFilter(cmd)
	return cmd
}

// printCertificates prints the list, followed by the reasons of failed orders.
func (a *app) printCertificates(s output, table list[api.Certificate]) error {
	if err := printList(a.out, s, table); err != nil || s.given() {
		return err
	}
	for _, one := range table.items {
		if one.Status == api.CertificateFailed {
			fmt.Fprintf(a.out, "%s: %s\n", one.Host, one.Problem)
		}
	}
	return nil
}

func (a *app) certificateList(items []api.Certificate) list[api.Certificate] {
	return list[api.Certificate]{
		items: items, empty: `No service wants a certificate. One does by tls = "auto" in its ingress block.`,
		name: func(c api.Certificate) string { return c.Host },
		columns: []column[api.Certificate]{
			{head: "Host", cell: func(c api.Certificate) string { return c.Host }},
			{head: "Namespace", wide: !a.everywhere, cell: func(c api.Certificate) string { return c.Namespace }},
			{head: "Service", cell: func(c api.Certificate) string { return orDash(c.Service) }},
			{head: "Status", cell: func(c api.Certificate) string { return c.Status }},
			{head: "Valid Until", cell: func(c api.Certificate) string { return when(c.NotAfter) }},
			{head: "Next Order", cell: func(c api.Certificate) string { return when(c.NextOrder) }},
			{head: "Issuer", wide: true, cell: func(c api.Certificate) string { return orDash(c.Issuer) }},
		},
	}
}

func newIngressRenew(a *app) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use:   "renew <host>",
		Short: "Order a host's certificate now",
		Long: `Order a host's certificate now, with a new key, and wait for it: after you have
corrected its DNS record, for example. Certificates are renewed without this, too.`,
		Example: "  drover ingress renew shop.example.com",
		Args:    arguments(1, 1),
		RunE: a.ask(func(ctx context.Context, c *api.Client, args []string) error {
			host, err := rule.Host(args[0])
			if err != nil {
				return err
			}
			if _, err := c.RenewCertificate(ctx, host, api.WriteOptions{}); err != nil {
				return err
			}
			if _, err := fmt.Fprintf(a.out, "Ordering a certificate for %s.\n", host); detach {
				return err
			}
			return a.awaitCertificate(ctx, c.Certificates, host)
		}),
		ValidArgsFunction: a.completeHosts,
	}
	cmd.Flags().BoolVar(&detach, "detach", false, "do not wait")
	return cmd
}

// certificateLister lists the certificates of the ingress, or those of the API.
type certificateLister func(context.Context, api.QueryOptions) ([]api.Certificate, api.QueryMeta, error)

func (a *app) awaitCertificate(ctx context.Context, certificates certificateLister, host string) error {
	for pause.For(ctx, 500*time.Millisecond) == nil {
		switch found, _, err := certificates(ctx, api.QueryOptions{Prefix: host, PerPage: 1}); {
		case err != nil:
			return err
		case len(found) == 0 || found[0].Host != host || found[0].Status == api.CertificateUnused:
			return fmt.Errorf("the certificate for %s is no longer wanted", host)
		case found[0].Status == api.CertificateFailed:
			return errors.New(found[0].Problem)
		case found[0].Status == api.CertificateValid:
			_, err := fmt.Fprintf(a.out, "%s has signed it, until %s.\n", found[0].Issuer, when(found[0].NotAfter))
			return err
		}
	}
	return ctx.Err()
}
