package stacksource

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/drover-io/drover/state"
)

// Secrets are the credentials of a source. They are stored as JSON, so the names of the fields cannot change.
type Secrets struct {
	Password      string `json:",omitempty"` // for HTTPS
	SSHKey        string `json:",omitempty"` // private half of the deploy key
	AgeIdentity   string `json:",omitempty"`
	StatusToken   string `json:",omitempty"`
	WebhookSecret string `json:",omitempty"`
}

// Cipher encrypts or decrypts text with a data key, and binds it to name.
type Cipher func(dataKey []byte, name string, text []byte) ([]byte, error)

// ErrLocked means that the cluster lacks the data key of a source.
var ErrLocked = errors.New("the credentials were restored from another cluster's snapshot without their encryption key")

// encryptionContext binds credentials to their stack. Stored sources depend on this format.
func encryptionContext(namespace, name string) string {
	return strings.Join([]string{"stack source", namespace, name}, "\x00")
}

// Seal returns the encrypted credentials for state.PutStackSource.
func Seal(key *state.DataKey, namespace, name string, s Secrets, seal Cipher) ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	return seal(key.Key, encryptionContext(namespace, name), text)
}

// Open decrypts the credentials of a source. It does not check permissions.
func Open(snap *state.Snapshot, src *state.StackSource, unseal Cipher) (s Secrets, err error) {
	key := snap.DataKey(src.DataKey)
	if key == nil {
		return s, ErrLocked
	}

	text, err := unseal(key.Key, encryptionContext(src.Namespace, src.Name), src.Sealed)
	if err != nil {
		return s, fmt.Errorf("decrypt the credentials: %w", err)
	}
	if json.Unmarshal(text, &s) != nil { // the error could reveal a secret
		return s, errors.New("decrypt the credentials: they are not valid JSON")
	}
	return s, nil
}

// EnvPath returns the path of the variable whose items a stack's files can refer to.
func EnvPath(stack string) string { return "stacks/" + stack + "/env" }

// Access is the credential of one run. It exists only in the leader's memory, and is valid only on the run's socket.
type Access struct {
	Namespace, Name string
	Token           string
	state.SourceApply
}

// ServeFunc serves the API to one run until ctx is done. It closes l.
type ServeFunc func(ctx context.Context, l net.Listener, a *Access) error

// Actor returns the name of the run in the audit log and in the versions of jobs.
func (a *Access) Actor() string { return "git:" + a.Name + "@" + Short(a.Run.Commit) }

// Source returns the source of the run, or nil if it has been paused, changed or deleted, or the term has ended.
func (a *Access) Source(snap *state.Snapshot) *state.StackSource {
	src := snap.StackSource(a.Namespace, a.Name)
	if src == nil || src.SettingsIndex != a.SettingsIndex || src.Paused != "" || snap.LeadTerm() != a.Term {
		return nil
	}
	return src
}
