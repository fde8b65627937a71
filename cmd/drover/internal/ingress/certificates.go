package ingress

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/internal/pause"
	"github.com/drover-io/drover/state/rule"
)

func newIngressCertificates(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Host"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:        "certificates",
		Short:      "List ACME certificates and any failed orders",
		Example:    "  drover ingress certificates\n  drover ingress certificates -A -o wide",
		SuggestFor: []string{"certs", "cert", "tls", "acme"},
		Args:       cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			found, err := cli.FetchAll(ctx, r, r.ListOptions(), c.Certificates)
			if err != nil {
				return err
			}
			return PrintCertificates(a, s, CertificateList(a, found))
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	r.AddFilterFlags(cmd)
	return cmd
}

// PrintCertificates prints a list of certificates, followed by the reasons for failed orders.
func PrintCertificates(a *cli.App, s cli.Output, table cli.List[api.Certificate]) error {
	if err := cli.PrintList(a.Out, s, table); err != nil || s.MachineReadable() {
		return err
	}
	for _, cert := range table.Items {
		if reason := certificateProblem(cert); reason != "" {
			fmt.Fprintf(a.Out, "%s: %s\n", cert.Host, reason)
		}
	}
	return nil
}

// certificateProblem returns why a certificate has not been issued as requested, or "".
func certificateProblem(c api.Certificate) string {
	postponed := fmt.Sprintf("the next order waits until %s, because %s", cli.Time(c.NextOrder), c.Waiting)
	switch {
	case c.Status == api.CertificateWaiting:
		return postponed
	case c.Status == api.CertificateFailed && c.Waiting != "":
		return c.Problem + "; " + postponed
	case c.Status == api.CertificateFailed, c.Status == api.CertificateSkipped:
		return c.Problem
	}
	return ""
}

// CertificateList returns a printable list of certificates.
func CertificateList(a *cli.App, items []api.Certificate) cli.List[api.Certificate] {
	return cli.List[api.Certificate]{
		Items: items, Empty: "No certificates. To request one, set tls = \"auto\" in a service's ingress block.",
		Name: func(c api.Certificate) string { return c.Host },
		Columns: []cli.Column[api.Certificate]{
			{Header: "Host", Cell: func(c api.Certificate) string { return c.Host }},
			{Header: "Namespace", Wide: !a.AllNamespaces, Cell: func(c api.Certificate) string { return c.Namespace }},
			{Header: "Service", Cell: func(c api.Certificate) string { return cli.OrDash(c.Service) }},
			{Header: "Status", Cell: func(c api.Certificate) string { return c.Status }},
			{Header: "Valid Until", Cell: func(c api.Certificate) string { return cli.Time(c.NotAfter) }},
			{Header: "Next Order", Cell: func(c api.Certificate) string { return cli.Time(c.NextOrder) }},
			{Header: "Issuer", Wide: true, Cell: func(c api.Certificate) string { return cli.OrDash(c.Issuer) }},
		},
	}
}

func newIngressRenew(a *cli.App) *cobra.Command {
	var detach bool
	cmd := &cobra.Command{
		Use:   "renew <host>",
		Short: "Renew a host's certificate now",
		Long: `Order a new certificate for a host, with a new key, and wait until it is issued. Use
this after you fix the host's DNS record, for example. Certificates are also renewed
automatically.`,
		Example: "  drover ingress renew shop.example.com",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			host, err := rule.ParseHost(args[0])
			if err != nil {
				return err
			}
			if _, err := c.RenewCertificate(ctx, host, api.WriteOptions{}); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Out, "Ordering a certificate for %s.\n", host)
			if detach {
				return err
			}
			return WaitForCertificate(ctx, a, c.Certificates, host)
		}),
		ValidArgsFunction: completeHosts(a),
	}
	cmd.Flags().BoolVar(&detach, "detach", false, "return without waiting for the certificate")
	return cmd
}

// certificateLister lists the certificates of the ingress, or those of the API.
type certificateLister func(context.Context, api.QueryOptions) ([]api.Certificate, api.QueryMeta, error)

// WaitForCertificate waits for the result of the certificate order for host.
func WaitForCertificate(ctx context.Context, a *cli.App, certificates certificateLister, host string) error {
	for pause.For(ctx, 500*time.Millisecond) == nil {
		switch found, _, err := certificates(ctx, api.QueryOptions{Prefix: host, PerPage: 1}); {
		case err != nil:
			return err
		case len(found) == 0 || found[0].Host != host || found[0].Status == api.CertificateUnused:
			return fmt.Errorf("the certificate for %s is no longer in use", host)
		case certificateProblem(found[0]) != "":
			return errors.New(certificateProblem(found[0]))
		case found[0].Status == api.CertificateValid:
			_, err := fmt.Fprintf(a.Out, "The certificate was issued by %s and is valid until %s.\n", found[0].Issuer,
				cli.Time(found[0].NotAfter))
			return err
		}
	}
	return ctx.Err()
}
