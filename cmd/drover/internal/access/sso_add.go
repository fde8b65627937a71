package access

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// maxIssuerInput limits a client secret and a CA file, in bytes.
const maxIssuerInput = 32 << 10

// issuerFlags are the flags of `sso add`.
type issuerFlags struct {
	state.SSOSettings
	github, secretFromStdin bool
	gitlab, caFile          string
}

func newSSOAdd(a *cli.App) *cobra.Command {
	var f issuerFlags
	cmd := &cobra.Command{
		Use:   "add <name>",
		Short: "Add an identity provider or a CI system",
		Long: `Add an issuer of ID tokens: an OpenID Connect provider at which people sign in, GitHub
Actions or GitLab CI. The leader must be able to reach it. No login succeeds until you
add a rule with "drover sso allow".

Run the command again to change an issuer. It keeps its rules and the settings that you
omit. A new client ID needs its own secret. It revokes all tokens of the issuer's
logins, and so does a new groups claim.`,
		Example: "  drover sso add company --issuer https://id.example.com --client-id drover --client-secret-stdin\n" +
			"  drover sso add ci --github\n  drover sso add ci --gitlab https://gitlab.com",
		SuggestFor: []string{"create", "update"},
		Args:       cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			req, err := f.request(ctx, a)
			if err != nil {
				return err
			}
			issuer, err := c.PutSSOIssuer(ctx, args[0], req)
			if err != nil {
				return err
			}

			printNextSteps(a, issuer)
			if u, err := url.Parse(issuer.RedirectURL); err == nil && f.RedirectURL == "" &&
				net.ParseIP(u.Hostname()) != nil {
				fmt.Fprintf(a.Err, "Warning: people can sign in only while %s is reachable. Set a name with "+
					"--redirect-url.\n", u.Hostname())
			}
			return nil
		}),
	}

	fs := cmd.Flags()
	fs.StringVar(&f.URL, "issuer", "", "issuer `URL` of the provider, or with --github, of GitHub Enterprise")
	fs.StringVar(&f.ClientID, "client-id", "", "`ID` of the client that you registered at the provider")
	fs.BoolVar(&f.secretFromStdin, "client-secret-stdin", false, "read the client's secret from standard input")
	fs.StringVar(&f.GroupsClaim, "groups-claim", "", "`name` of the claim that lists groups (default \"groups\")")
	fs.StringVar(&f.RedirectURL, "redirect-url", "",
		"`URL` at which browsers reach the cluster (default: the name of its public certificate)")
	fs.StringVar(&f.caFile, "issuer-ca-cert", "", "`file` with the certificate of the issuer's private CA")
	fs.BoolVar(&f.github, "github", false, "accept workflows of GitHub Actions")
	fs.StringVar(&f.gitlab, "gitlab", "", "accept pipelines of the GitLab at this `URL`")

	cmd.MarkFlagsMutuallyExclusive("gitlab", "issuer")
	for _, name := range []string{"client-id", "client-secret-stdin", "groups-claim", "redirect-url"} {
		cmd.MarkFlagsMutuallyExclusive("github", "gitlab", name)
	}
	return cmd
}

func (f *issuerFlags) request(ctx context.Context, a *cli.App) (*api.SSOIssuerRequest, error) {
	req := &api.SSOIssuerRequest{SSOSettings: f.SSOSettings}
	switch {
	case f.github:
		req.Kind = state.SSOGitHub
	case f.gitlab != "":
		req.Kind, req.URL = state.SSOGitLab, f.gitlab
	case f.URL == "" || f.ClientID == "":
		return nil, errors.New("--issuer and --client-id are required, or for pipelines, --github or --gitlab\n" +
			"  See `drover sso add --help`")
	default:
		req.Kind = state.SSOPeople
	}

	if f.caFile != "" {
		pem, err := a.ReadText(f.caFile, maxIssuerInput)
		if err != nil {
			return nil, fmt.Errorf("--issuer-ca-cert: %w", err)
		}
		req.CACert = pem
	}
	if !f.secretFromStdin {
		return req, nil
	}

	var err error
	if req.ClientSecret, err = a.ReadSecret(ctx, "Client secret: "); err == nil && req.ClientSecret == "" {
		err = errors.New("--client-secret-stdin: standard input has no secret")
	}
	return req, err
}

func printNextSteps(a *cli.App, i *api.SSOIssuerView) {
	fmt.Fprintf(a.Out, "Stored issuer %s (%s).\n\n", i.Name, i.URL)
	if i.Revoked {
		fmt.Fprint(a.Out, "Revoked the tokens of its logins, because its client ID or groups claim has changed.\n\n")
	}

	rule := "--claim repository_id=ID --claim ref=refs/heads/main --policy ci"
	switch i.Kind {
	case state.SSOGitHub:
		fmt.Fprintf(a.Out, "In a workflow with the permission \"id-token: write\", run:\n"+
			"  drover login ADDRESS --ci --audience %s\n", i.Audience)
	case state.SSOGitLab:
		rule = "--claim project_id=ID --claim ref_path=refs/heads/main --policy ci"
		fmt.Fprintf(a.Out, "In a job with \"id_tokens: {DROVER_ID_TOKEN: {aud: '%s'}}\", run:\n"+
			"  drover login ADDRESS --ci\n", i.Audience)
	default:
		rule = "--group GROUP --policy developer"
		fmt.Fprintf(a.Out, "Register this redirect URL for client %s at the provider:\n  %s\n", i.ClientID,
			i.RedirectURL)
	}

	if len(i.Rules) == 0 {
		fmt.Fprintf(a.Out, "\nAll logins are refused until you add a rule, such as:\n  drover sso allow %s %s\n",
			i.Name, rule)
	}
}
