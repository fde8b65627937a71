package main

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"

	"github.com/drover-io/drover/agent/config"
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/trust"
)

// loginWithin bounds how long a login may take.
const loginWithin = 30 * time.Second

func newLogin(a *app) *cobra.Command {
	var token, name string
	cmd := &cobra.Command{
		Use:   "login <address> --token <token>",
		Short: "Use a cluster from this machine",
		Long: `Get a token of your own by the invitation that somebody gave you, and save it as a
context. Commands on this machine ask that cluster from then on. The address is that
of any of its agents.

The context also holds whom to believe that an address is the cluster's, so no
certificate needs to be installed.`,
		Example:     "  drover login 10.0.0.1 --token dj1-…\n  drover login 10.0.0.1 --token dj1-… --name prod",
		Annotations: map[string]string{offline: "true"},
		Args:        arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if token == "" {
				return errors.New("--token is missing: `drover invite --user <name> --policy <policy>` prints one")
			}
			return a.login(cmd.Context(), args[0], token, name)
		},
	}
	cmd.Flags().StringVar(&token, "token", "", "`token` of the invitation")
	cmd.Flags().StringVar(&name, "name", "", "`name` of the context (default: the address)")
	return cmd
}

// login gets a token and saves it with what belongs to it.
func (a *app) login(ctx context.Context, address, token, name string) error {
	invitation, err := trust.ParseToken(token)
	if err != nil {
		return err
	}
	address = strings.TrimPrefix(address, "https://")
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
		address = net.JoinHostPort(host, strconv.Itoa(config.Default().Ports.HTTP))
	}
	saved := savedContext{Name: orElse(name, host), Address: "https://" + address, Token: uuid.NewString()}
	if _, err := a.contextPath(saved.Name); err != nil {
		return fmt.Errorf("%w, with --name", err)
	}
	ctx, cancel := context.WithTimeout(ctx, loginWithin)
	defer cancel()
	var d net.Dialer
	raw, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("log in at %s: %w", address, err)
	}
	authority, err := invitation.Visit(ctx, raw, host, time.Now())
	if err != nil {
		return errors.Join(err, raw.Close())
	}
	if authority != nil {
		saved.Authority = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: authority}))
	}
	c, err := api.New(api.Config{Addr: saved.Address, Authority: saved.Authority})
	if err != nil {
		return err
	}
	defer c.Close()
	got, err := c.Login(ctx, &api.LoginRequest{
		Invitation: invitation.ID, Secret: invitation.Secret, AccessorID: uuid.NewString(), SecretID: saved.Token,
	})
	if err != nil {
		return err
	}
	if len(got.Policies) > 0 {
		saved.Namespace = api.PolicyScope(got.Policies[0])
	}
	if err := a.writeContext(saved); err != nil {
		return fmt.Errorf("write context %s: %w", saved.Name, err)
	}
	if err := a.setCurrentContext(saved.Name); err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.out, "Logged in as %s (%s). Commands now ask %s, by the context %q.\n",
		orElse(got.Name, "nobody in particular"), strings.Join(got.Policies, ", "), saved.Address, saved.Name)
	return err
}
