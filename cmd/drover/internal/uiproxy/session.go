package uiproxy

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

const (
	sessionTTL    = 12 * time.Hour
	maxLoginBytes = 1 << 10
	// socketProtocol is the first subprotocol of a WebSocket. The second is the session, because a browser cannot set
	// other headers.
	socketProtocol = "drover"
)

// session is the browser's permission to use the proxy. No region receives its secrets.
type session struct {
	link, secret string
	created      time.Time

	mu     sync.Mutex
	active context.Context // nil until the link is used; canceled when the session ends
	cancel context.CancelFunc
}

func newSession() *session {
	return &session{link: rand.Text(), secret: rand.Text(), created: time.Now()}
}

// start exchanges the secret of the link for that of the session, as an agent does.
func (s *session) start(w http.ResponseWriter, r *http.Request) *api.Error {
	var req struct{ OneTimeSecretID string }
	if json.NewDecoder(io.LimitReader(r.Body, maxLoginBytes)).Decode(&req) != nil {
		return api.NewError(api.CodeInvalid, "", "the request has no OneTimeSecretID")
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.active != nil || time.Since(s.created) > state.LoginLinkTTL || !equal(req.OneTimeSecretID, s.link) {
		return api.NewError(api.CodeForbidden, "", "the link has expired or was already used")
	}

	s.active, s.cancel = context.WithTimeout(context.Background(), sessionTTL)
	writeJSON(w, http.StatusOK, struct{ SecretID string }{s.secret})
	return nil
}

// authorize returns a context that lasts as long as the session, or nil if the request does not belong to it.
func (s *session) authorize(r *http.Request) context.Context {
	secret := r.Header.Get(api.TokenHeader)
	if isWebSocket(r) {
		secret = strings.TrimSpace(strings.TrimPrefix(r.Header.Get("Sec-Websocket-Protocol"), socketProtocol+","))
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.active == nil || s.active.Err() != nil || !equal(secret, s.secret) {
		return nil
	}
	return s.active
}

// end ends a session that has started, and its requests.
func (s *session) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cancel()
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }
