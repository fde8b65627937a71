package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/jobspecs/taskconfig"
)

// maxPasswordInput is more than the servers accept, so a truncated password is never stored.
const maxPasswordInput = 64 << 10

// NewRegistryCommand returns the `registry` command.
func NewRegistryCommand(a *cli.App) *cobra.Command {
	return cli.SuggestFor(cli.NewGroupCommand("registry", "Manage a namespace's logins for private registries",
		"  drover registry login ghcr.io --username ci --password-stdin < token.txt\n  drover registry list",
		newRegistryLogin(a), newRegistryList(a), newRegistryLogout(a)), "registries")
}

func newRegistryLogin(a *cli.App) *cobra.Command {
	var username string
	var fromStdin bool
	cmd := &cobra.Command{
		Use:   "login <host>",
		Short: "Store a login for a registry",
		Long: `Try a login at a registry, and store it for the namespace, encrypted. Agents use it
to resolve tags and pull images for tasks that have no auth block. Tasks cannot
read it, and replacing it restarts nothing. The host of Docker Hub is docker.io.`,
		Example: `  drover registry login ghcr.io --username ci --password-stdin < token.txt`,
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			if username == "" || !fromStdin {
				return errors.New("--username and --password-stdin are required\n  See `drover registry login --help`")
			}
			password, err := io.ReadAll(io.LimitReader(a.In, maxPasswordInput))
			if err != nil {
				return fmt.Errorf("read the password: %w", err)
			}

			login := api.RegistryCredentials{Username: username, Password: strings.TrimRight(string(password), "\r\n")}
			resp, err := c.RegistryLogin(ctx, taskconfig.CanonicalRegistry(args[0]), login, api.WriteOptions{})
			if err != nil {
				return err
			}

			for _, w := range resp.Warnings {
				fmt.Fprintln(a.Err, "Warning:", w)
			}
			_, err = fmt.Fprintf(a.Out, "Namespace %s is logged in to %s as %s.\n", resp.Namespace, resp.Host, username)
			return err
		}),
	}
	cmd.Flags().StringVarP(&username, "username", "u", "", "user `name` at the registry")
	cmd.Flags().BoolVar(&fromStdin, "password-stdin", false, "read the password or token from standard input")
	return cmd
}

func newRegistryList(a *cli.App) *cobra.Command {
	s := cli.Output{ExampleField: "Host"}
	r := &cli.Query{App: a}
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List registry logins",
		Example: "  drover registry list\n  drover registry list --namespace '*' --json",
		Aliases: []string{"ls"},
		Args:    cli.RangeArgs(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, _ []string) error {
			logins, err := cli.FetchAll(ctx, r, r.ListOptions(), c.RegistryLogins)
			if err != nil {
				return err
			}

			for _, l := range logins {
				if l.Locked {
					fmt.Fprintf(a.Err, "Warning: the login of namespace %s for %s was restored without its encryption "+
						"key. Log in again.\n", l.Namespace, l.Host)
				}
			}
			host := func(l api.RegistryLoginView) string { return l.Host }
			return cli.PrintList(a.Out, s, cli.List[api.RegistryLoginView]{
				Items: logins, Name: host, Empty: "No registry logins. Add one with `drover registry login`.",
				Columns: []cli.Column[api.RegistryLoginView]{
					{Header: "Registry", Cell: host},
					{Header: "Namespace", Cell: func(l api.RegistryLoginView) string { return l.Namespace }},
					{Header: "Username", Cell: func(l api.RegistryLoginView) string { return l.Username }},
					{Header: "Updated", Time: func(l api.RegistryLoginView) int64 { return l.ModifyTime }},
				},
			})
		}),
	}
	s.AddFlags(cmd)
	r.AddFlags(cmd)
	return cmd
}

func newRegistryLogout(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "logout <host>",
		Short:   "Remove the login for a registry",
		Example: "  drover registry logout ghcr.io",
		Args:    cli.RangeArgs(1, 1),
		RunE: a.WithClient(func(ctx context.Context, c *api.Client, args []string) error {
			host := taskconfig.CanonicalRegistry(args[0])
			if _, err := c.RegistryLogout(ctx, host, api.WriteOptions{}); err != nil {
				return err
			}
			_, err := fmt.Fprintf(a.Out, "Removed the login for %s. Running tasks are not affected.\n", host)
			return err
		}),
	}
}
