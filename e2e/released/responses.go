package released

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/drover-io/drover/api"
)

// StatePath is the API path that returns the row count and hash of every table.
const StatePath = "/v1/operator/state"

// CredentialsFile is the file with the Credentials in the archive of a secure cluster.
const CredentialsFile = "credentials.json"

// Credentials give access to the archived cluster, which existed only to write the archive.
type Credentials struct {
	Token        string // a management token
	RecoveryCode string
}

// Paths returns the API paths whose responses are recorded in a release's archive.
func Paths(commit string) []string {
	paths := []string{
		StatePath, "/v1/operator/scheduler/configuration", "/v1/operator/raft/configuration",
		"/v1/jobs", "/v1/nodes", "/v1/node/pools", "/v1/images", "/v1/allocations",
	}
	jobs := []string{"web", "box", "sum", "train", "halted", "late"}
	if commit != Level2 {
		jobs = []string{"shop", "proxy"}
		paths = append(paths, "/v1/vars", "/v1/var/shop/db", "/v1/var/mail/smtp", "/v1/var/mail/smtp?version=1",
			"/v1/services", "/v1/service/shop", "/v1/service/proxy", "/v1/deployments", "/v1/acl/tokens")
	}
	if commit != Level2 && commit != Level3 {
		jobs = append(jobs, "wiki")
		paths = append(paths, "/v1/namespaces", "/v1/var/wiki/leader")
	}
	for _, id := range jobs {
		paths = append(paths, "/v1/job/"+id, "/v1/job/"+id+"/versions", "/v1/job/"+id+"/allocations")
	}
	return paths
}

// Get returns an agent's response body for an API path.
func Get(ctx context.Context, c *api.Client, path string) (json.RawMessage, error) {
	return Request(ctx, c, http.MethodGet, path, nil)
}

// Request sends a request with a JSON payload, which may be nil, and returns the body of a successful response.
func Request(ctx context.Context, c *api.Client, method, path string, payload []byte) (json.RawMessage, error) {
	req, err := c.RawRequest(ctx, method, path, http.Header{"Content-Type": {"application/json"}}, payload)
	if err != nil {
		return nil, err
	}
	resp, err := c.RawDo(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // nothing to flush
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, body)
	}
	return body, err
}
