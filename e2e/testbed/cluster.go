package testbed

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/internal/testing/waitfor"
	"github.com/drover-io/drover/state"
)

// joinTimeout limits each step of creating a secure cluster. It allows for a busy host.
const joinTimeout = time.Minute

// cluster holds the nodes of one cluster and, if the cluster is secure, its credentials.
type cluster struct {
	nodes []*Node

	invitations map[string]string // join tokens by role
	token       string            // secret of a management token
	ca, caFile  string            // the CA certificate in PEM, and a file that contains it
}

// created reports whether the secure cluster exists, so that further machines join it.
func (c *cluster) created() bool { return c.invitations != nil }

func (c *cluster) servers() []*Node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *Node) bool { return !n.Server })
}

// createCredentials does what root does on the first server after `drover up`: it creates join tokens for machines and
// grants users access.
func (c *cluster) createCredentials() error {
	first := c.nodes[0]
	root, err := api.New(api.Config{Addr: "unix://" + first.Path(filepath.Join(first.dataDir(), "api.sock"))})
	if err != nil {
		return err
	}
	defer root.Close()
	invitations := map[string]string{}
	_, err = waitfor.Poll(context.Background(), joinTimeout, 20*time.Millisecond, func(ctx context.Context) error {
		for _, role := range []string{state.RoleServer, state.RoleWorker} {
			i, err := root.Invite(ctx, &api.InvitationRequest{Role: role})
			if err != nil {
				return err
			}
			invitations[role] = i.Token
		}
		if first.bed.AllowAnonymous {
			_, err := root.PutACLPolicy(ctx, state.AllowAll(state.PolicyAnonymous), api.WriteOptions{})
			return err
		}
		t, err := root.CreateACLToken(ctx, &api.ACLTokenRequest{Name: "admin", Type: state.TokenManagement})
		if err == nil {
			c.token = t.SecretID
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("create the cluster's credentials: %w", err)
	}
	c.invitations = invitations
	keys, err := trust.Load(first.Path(first.dataDir()))
	if err != nil {
		return err
	}
	c.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: keys.Authorities[0]}))
	c.caFile = filepath.Join(first.Dir, "ca.pem")
	errs := []error{os.WriteFile(c.caFile, []byte(c.ca), 0o644)}
	for _, n := range c.nodes {
		errs = append(errs, n.connect())
	}
	return errors.Join(errs...)
}

// waitJoined waits until every agent serves the API and every server is a voter, so that a test may kill any of them.
func (c *cluster) waitJoined() error {
	for _, n := range c.nodes {
		_, err := waitfor.Poll(context.Background(), joinTimeout, 20*time.Millisecond, func(ctx context.Context) error {
			return CheckVoters(ctx, n.API, len(c.servers()))
		})
		if err != nil {
			return n.WithLog(fmt.Errorf("join the cluster: %w", err))
		}
	}
	return nil
}

// connect sets the node's API client for its current address and credentials.
func (n *Node) connect() (err error) {
	if n.API != nil {
		n.API.Close()
	}

	cfg := api.Config{Addr: n.Addr(), Token: n.cluster.token, Authority: n.cluster.ca}
	if n.Site != nil {
		cfg.Dial = n.Dial
	}
	n.API, err = api.New(cfg)
	return err
}

// Env returns the environment variables that point the CLI at this node's agent. The credentials are valid for every
// agent of the node's cluster.
func (n *Node) Env() []string {
	env := []string{"DROVER_ADDR=" + n.Addr()}
	if n.cluster.token != "" {
		env = append(env, "DROVER_TOKEN="+n.cluster.token, "SSL_CERT_FILE="+n.cluster.caFile)
	}
	return env
}
