package agenttest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

// openTerminal opens a websocket as a browser does: without a token.
func (c *Cluster) openTerminal(via *Node, alloc string) (*websocket.Conn, error) {
	tr := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return c.admin.Dial(ctx, addr) }}
	defer tr.CloseIdleConnections()
	q := url.Values{"command": {`["cat"]`}, "ws_handshake": {"true"}}
	conn, _, err := websocket.Dial(c.t.Context(),
		fmt.Sprintf("https://%s:4646/v1/client/allocation/%s/exec?%s", via.Host.IP(), alloc, q.Encode()),
		&websocket.DialOptions{HTTPClient: &http.Client{Transport: tr}})
	return conn, err
}

// terminalOutput opens a terminal, sends messages, and returns the output followed by the exit code or error code.
func (c *Cluster) terminalOutput(via *Node, alloc string, messages ...string) (output string) {
	c.t.Helper()
	conn, err := c.openTerminal(via, alloc)
	if err != nil {
		c.t.Fatal(err)
	}
	defer func() { _ = conn.CloseNow() }()
	go func() {
		for _, text := range messages {
			// the agent may have closed the connection
			_ = conn.Write(c.t.Context(), websocket.MessageText, []byte(text))
		}
	}()
	for {
		_, data, err := conn.Read(c.t.Context())
		var out api.ExecOutput
		switch {
		case err != nil || json.Unmarshal(data, &out) != nil:
			return output
		case out.Error != nil:
			output += out.Error.Code
		case out.Exited:
			output += fmt.Sprint(" exit ", out.Result.ExitCode)
		case out.Stdout != nil:
			output += string(out.Stdout.Data)
		}
	}
}

func handshakeWith(token string) string { return fmt.Sprintf(`{"version":1,"auth_token":%q}`, token) }

// setUpTerminalTest runs an allocation on every node and disables anonymous access. It returns the allocations and a
// function that creates tokens.
func setUpTerminalTest(c *secureCluster) (allocs []api.AllocListItem, token func(policy string) *api.NewACLToken) {
	c.joinAll()
	job := Job("web", 4)
	job.TaskGroups[0].Constraints = []state.Constraint{{Operand: "distinct_hosts"}}
	if err := c.Run(c.Nodes[0], job); err != nil {
		c.t.Fatal(err)
	}
	allocs = c.WaitRunning(c.Nodes[0], "web", 4, time.Minute)
	root, ctx := c.Nodes[0].Root(), c.t.Context()
	if _, err := root.PutNamespace(ctx, &state.Namespace{Name: "shop"}, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	if _, err := root.DeleteACLPolicy(ctx, state.PolicyAnonymous, api.WriteOptions{}); err != nil {
		c.t.Fatal(err)
	}
	return allocs, func(policy string) *api.NewACLToken {
		policies := []string{policy, "host-access"} // for the fake driver
		got, err := root.CreateACLToken(ctx, &api.ACLTokenRequest{Name: policy, Policies: policies})
		if err != nil {
			c.t.Fatal(err)
		}
		return got
	}
}

// TestTerminalWithToken checks that the first websocket message authorizes the session, through every agent and for
// every node.
func TestTerminalWithToken(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		allocs, token := setUpTerminalTest(c)
		developer := token("developer")
		want := map[string]string{
			developer.SecretID: "moo exit 0", token("viewer").SecretID: api.CodeForbidden,
			token("developer@shop").SecretID: api.CodeNotFound, "": api.CodeForbidden, "unknown": api.CodeForbidden,
		}
		time.Sleep(time.Second)
		for _, via := range c.Nodes {
			for _, a := range allocs {
				for secret, want := range want {
					got := c.terminalOutput(via, a.ID, handshakeWith(secret), `{"stdin":{"data":"bW9v","close":true}}`)
					if got != want {
						t.Errorf("through %s to %s with token %q: %q, want %q", via.Name, a.NodeID, secret, got, want)
					}
				}
			}
		}
		time.Sleep(time.Second)
		log, err := c.Nodes[0].Root().Audit(t.Context(), api.AuditRequest{})
		if err != nil {
			t.Fatal(err)
		}
		shells := 0
		for _, line := range log.Lines {
			if line.Action == "alloc.exec" && line.Error == "" {
				shells++
				if line.Actor != "developer ("+developer.AccessorID[:8]+")" {
					t.Errorf("the audit log has %+v", line)
				}
			}
		}
		if shells != len(c.Nodes)*len(allocs) {
			t.Errorf("the audit log has %d commands, want %d", shells, len(c.Nodes)*len(allocs))
		}

		revoked := time.Now().Add(time.Minute)
		time.AfterFunc(time.Minute, func() {
			_, _ = c.Nodes[0].Root().RevokeACLToken(t.Context(), developer.AccessorID, api.WriteOptions{})
		})
		c.terminalOutput(c.Nodes[3], allocs[0].ID, handshakeWith(developer.SecretID))
		if late := time.Since(revoked); late < 0 || late > 2*time.Second {
			t.Errorf("the terminal was closed %s after its token was revoked", late)
		}
	})
}

// TestTerminalHandshakeLimits checks that unauthenticated websockets are limited in duration, message size and number.
func TestTerminalHandshakeLimits(t *testing.T) {
	inSecureBubble(t, func(t *testing.T, c *secureCluster) {
		allocs, token := setUpTerminalTest(c)
		via := c.Nodes[1]
		alloc := allocs[0].ID
		secret := token("developer").SecretID
		const input = `{"stdin":{"close":true}}`
		for _, first := range []string{input, "[", `{"version":2}`, handshakeWith("a\nb")} {
			if got := c.terminalOutput(via, alloc, first); got != api.CodeInvalid {
				t.Errorf("first message %s: %q", first, got)
			}
		}
		if got := c.terminalOutput(via, alloc, handshakeWith(secret)+strings.Repeat(" ", 4096), input); got != "" {
			t.Errorf("a long first message: %q", got)
		}
		time.Sleep(time.Minute)
		var idle []*websocket.Conn
		for range 100 {
			if conn, err := c.openTerminal(via, alloc); err == nil {
				idle = append(idle, conn)
			}
		}
		opened := time.Now()
		for _, conn := range idle {
			_, _, _ = conn.Read(t.Context()) // blocks until the agent closes the connection
			_ = conn.CloseNow()
		}
		if len(idle) != 16 || time.Since(opened) > 10*time.Second {
			t.Errorf("%d idle websockets stayed open for %s", len(idle), time.Since(opened))
		}
		time.Sleep(time.Second)
		if got := c.terminalOutput(via, alloc, handshakeWith(secret), input); got != " exit 0" {
			t.Errorf("afterwards: %q", got)
		}
	})
}
