package api

import (
	"context"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// StackFollowRequest makes a stack follow a directory of a Git repository, or changes the settings of one that does.
// An empty or nil field keeps the stored value, and a pointer to an empty value removes it.
//
// If the repository's scheme, host or port changes, Insecure, Username, Password, HostKey and ForgeURL are not kept.
// Neither is StatusToken if those of the forge change.
type StackFollowRequest struct {
	URL    string    `json:",omitempty"` // required for a new source
	Branch string    `json:",omitempty"` // default "main"
	Path   string    `json:",omitempty"` // default ".", the root of the repository
	Policy string    `json:",omitempty"` // delegated to each apply, separated by commas; required for a new source
	Args   *[]string `json:",omitempty"` // additional flags of `drover apply`

	Insecure *bool   `json:",omitempty"` // allows git:// and http://
	Username *string `json:",omitempty"`
	Password *string `json:",omitempty"`
	CACert   *string `json:",omitempty"` // PEM certificates of the CA of the Git server and the forge

	// HostKey is the SSH server's public key, or its SHA256 fingerprint. Without it, the key that the server presents
	// is pinned if there is none yet, or if AcceptHostKey is set.
	HostKey       string `json:",omitempty"`
	AcceptHostKey bool   `json:",omitempty"`

	StatusToken *string `json:",omitempty"` // for posting commit statuses
	ForgeURL    *string `json:",omitempty"` // the forge's start page, if it is not at the root of URL's host
}

// StackFollowResponse is the result of a StackFollowRequest.
type StackFollowResponse struct {
	Source   StackSourceView
	Warnings []string `json:",omitempty"`
}

// StackSourceView describes the Git source of a stack, without its credentials. Times are in nanoseconds since the
// Unix epoch.
type StackSourceView struct {
	Namespace string
	Name      string
	Settings  state.SourceSettings // only management sees the values of --var
	Paused    string               `json:",omitempty"` // by a "user", "restore", "revert" or "plan"

	Result string   // of LastRun: "waiting", "rejected", "deploying", "deployed", "failed" or "replaced"
	Reason string   `json:",omitempty"` // explains Result
	Drift  []string `json:",omitempty"` // how the stack differs from AppliedCommit

	AppliedCommit string               `json:",omitempty"` // the last commit that was not rejected
	LastRun       *state.SourceRun     `json:",omitempty"`
	Failure       *state.SourceFailure `json:",omitempty"` // an error that the leader is retrying
	StatusError   string               `json:",omitempty"` // why the forge refused the last commit status
}

// StackWebhookRequest requests the settings for a forge's webhook.
type StackWebhookRequest struct {
	Rotate bool `json:",omitempty"` // replace the secret
}

// StackWebhook holds the settings for a forge's webhook.
type StackWebhook struct {
	URL    string // at the leader; every agent serves its path
	Secret string
}

const (
	// maxWebhookBody is GitHub's and GitLab's limit for a payload.
	maxWebhookBody = 25 << 20
	// syncTimeout allows for a slow fetch, and for the applies of other stacks that come first.
	syncTimeout = 15 * time.Minute
)

// stackSourceRoutes returns the routes of stacks that follow Git. Those that wait for the Git server are idempotent,
// and not marked as Write because they can take longer than LeaderWait.
func stackSourceRoutes() []Route {
	return []Route{
		{
			Name: "stack.source", Method: get, Path: "/v1/stack/{id}/source",
			Capability: CapReadJob, Scope: ScopeNamespace, Where: AtLeader, Stale: true, Blocking: true,
			Response: reflect.TypeFor[StackSourceView](), Doc: "read the Git source of a stack, and its last result",
		},
		{
			Name: "stack.follow", Method: put, Path: "/v1/stack/{id}/source",
			Capability: CapACLWrite, Where: AtLeader, Retry: true, Concurrency: 8,
			Request: reflect.TypeFor[StackFollowRequest](), Response: reflect.TypeFor[StackFollowResponse](),
			Doc: "make a stack follow a directory of a Git repository, or change its settings",
		},
		{
			Name: "stack.unfollow", Method: del, Path: "/v1/stack/{id}/source",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "delete the Git source of a stack and its keys",
		},
		{
			Name: "stack.sync", Method: put, Path: "/v1/stack/{id}/sync",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Retry: true, Concurrency: 16,
			Timeout:  syncTimeout,
			Response: reflect.TypeFor[state.SourceRun](), Doc: "apply the newest commit of a stack's Git source now",
		},
		{
			Name: "stack.pause", Method: put, Path: "/v1/stack/{id}/pause",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "stop applying the commits of a stack's Git source",
		},
		{
			Name: "stack.resume", Method: put, Path: "/v1/stack/{id}/resume",
			Capability: CapSubmitJob, Scope: ScopeNamespace, Where: AtLeader, Write: true, Retry: true,
			Response: reflect.TypeFor[WriteResponse](), Doc: "apply the commits of a stack's Git source again",
		},
		{
			Name: "stack.webhook.secret", Method: put, Path: "/v1/stack/{id}/webhook/secret",
			Capability: CapACLWrite, Where: AtLeader, Write: true, Retry: true,
			Request: reflect.TypeFor[StackWebhookRequest](), Response: reflect.TypeFor[StackWebhook](),
			Doc: "reveal or replace the secret of a stack's webhook",
		},
		{
			Name: "stack.webhook", Method: put, Path: "/v1/stack/{id}/webhook",
			Capability: CapStatus, Where: AtLeader, Retry: true, Stream: true, Media: []string{"text/plain"},
			MaxBody: maxWebhookBody, Timeout: defaultTimeout, Concurrency: 64,
			Doc: "receive a forge's signed webhook, and poll the stack's Git source now",
		},
	}
}

// StackSource reads the Git source of a stack. The source exists before its first commit has created the stack.
func (c *Client) StackSource(ctx context.Context, name string, q QueryOptions) (*StackSourceView, QueryMeta, error) {
	return readInto[*StackSourceView](ctx, c, "stack.source", name, q, nil)
}

// FollowStack makes a stack follow a Git repository, or changes the settings of one that does.
func (c *Client) FollowStack(
	ctx context.Context, name string, req *StackFollowRequest, w WriteOptions,
) (*StackFollowResponse, error) {
	x := apiCall{route: "stack.follow", id: name, namespace: w.Namespace, body: req}
	return callInto[StackFollowResponse](ctx, c, x)
}

// UnfollowStack deletes the Git source of a stack, with its deploy key and age identity. The jobs keep running.
func (c *Client) UnfollowStack(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "stack.unfollow", name, w, nil, nil)
}

// SyncStack applies the newest commit, and does not wait for deployments. A rejected commit is a run with an Error.
func (c *Client) SyncStack(ctx context.Context, name string, w WriteOptions) (*state.SourceRun, error) {
	return callInto[state.SourceRun](ctx, c, apiCall{route: "stack.sync", id: name, namespace: w.Namespace})
}

// PauseStack stops applying the commits of a stack's Git source.
func (c *Client) PauseStack(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "stack.pause", name, w, nil, nil)
}

// ResumeStack ends the pause of a stack's Git source. If it waits with a plan, that confirms the plan.
func (c *Client) ResumeStack(ctx context.Context, name string, w WriteOptions) (*WriteResponse, error) {
	return writeInto[WriteResponse](ctx, c, "stack.resume", name, w, nil, nil)
}

// StackWebhook returns the settings for a forge's webhook.
func (c *Client) StackWebhook(
	ctx context.Context, name string, req *StackWebhookRequest, w WriteOptions,
) (*StackWebhook, error) {
	return writeInto[StackWebhook](ctx, c, "stack.webhook.secret", name, w, nil, req)
}
