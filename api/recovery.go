package api

import (
	"context"
	"reflect"
	"time"
)

// RecoveryView describes the consequences of recovering the cluster from this server.
type RecoveryView struct {
	NodeID      string
	Name        string
	ClusterID   string
	Leader      string           // peer address of the leader; a recovery requires that there is none
	LastIndex   uint64           // newest entry in this server's log
	LastTerm    uint64           // its term
	CommitIndex uint64           // newest entry known to be committed
	InTouch     int64            // last contact with a leader, in wall-clock nanoseconds; 0 if unknown
	Led         bool             // this server was that leader
	Servers     []RecoveryServer // servers in the configuration, and others that respond
	InDoubt     []InDoubt        // the last 20 commands after CommitIndex, oldest first
	InDoubtAll  int              // number of commands after CommitIndex
	Risks       []string         // what is preserved and what may be lost, one sentence each
	Refusals    []string         // reasons why the recovery is refused unless forced
}

// Values of RecoveryServer.State. They are part of the API and must not change.
const (
	ServerSelf    = "this server"
	ServerAnswers = "answers, has a log"
	ServerWiped   = "answers, its log is empty"
	ServerOther   = "another server is at its address"
	ServerSilent  = "does not answer"
	ServerWaiting = "not in the configuration, waits to join"
)

// RecoveryServer is one server as seen by the survivor.
type RecoveryServer struct {
	ID        string
	Name      string
	Address   string // peer address
	Voter     bool
	State     string // a Server constant
	LastIndex uint64 // newest entry in its log; 0 if none or unknown
	LastTerm  uint64
	Newer     bool // its log is newer than the survivor's
}

// InDoubt is a command in the log that is not known to be committed.
type InDoubt struct {
	Index       uint64 // index of its log entry
	Description string
}

// RecoverRequest confirms a RecoveryView.
type RecoverRequest struct {
	NodeID    string // the server to recover from
	LastIndex uint64 // must match the view, so that only what was reviewed is recovered
	LastTerm  uint64
	Force     bool // override the view's Refusals
}

// RecoverResponse is the result of a recovery.
type RecoverResponse struct {
	Index      uint64
	Generation uint64
	View       *RecoveryView // before the recovery
}

// recoverTimeout limits a recovery, which replays the whole log.
const recoverTimeout = 10 * time.Minute

func recoveryRoutes() []Route {
	return []Route{
		{
			Name: "operator.recover.survey", Method: get, Path: "/v1/operator/recover",
			Capability: CapOperatorRead, Where: AnyServer, Concurrency: 4, Response: reflect.TypeFor[RecoveryView](),
			Doc: "preview a recovery from this server after quorum was lost",
		},
		{
			Name: "operator.recover", Method: put, Path: "/v1/operator/recover",
			Capability: CapOperatorWrite, Where: AnyServer, Concurrency: 1, Timeout: recoverTimeout,
			Request: reflect.TypeFor[RecoverRequest](), Response: reflect.TypeFor[RecoverResponse](),
			Doc: "recover the cluster from this server alone after quorum was lost",
		},
	}
}

// SurveyRecovery previews a recovery from the connected server.
func (c *Client) SurveyRecovery(ctx context.Context) (*RecoveryView, error) {
	out, _, err := readInto[*RecoveryView](ctx, c, "operator.recover.survey", "", QueryOptions{}, nil)
	return out, err
}

// Recover rebuilds the cluster from the connected server alone.
func (c *Client) Recover(ctx context.Context, req *RecoverRequest) (*RecoverResponse, error) {
	return writeInto[RecoverResponse](ctx, c, "operator.recover", "", WriteOptions{}, nil, req)
}
