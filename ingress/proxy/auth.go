package proxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"github.com/drover-io/drover/ingress"
	"github.com/drover-io/drover/internal/limit"
	"github.com/drover-io/drover/state"
)

const (
	// maxCachedLogins is how many valid credentials are cached, as salted hashes. Verifying a password is deliberately
	// slow, and browsers send it with every request.
	maxCachedLogins = 1024
	// maxLoginCost limits the estimated time of one attempt, which cannot be interrupted. It admits bcrypt with cost
	// 17, the highest that htpasswd writes.
	maxLoginCost = 10 * time.Second
	// Attempts that cost more than slowLoginCost have a separate queue, so that ordinary attempts never wait for them.
	slowLoginCost = 300 * time.Millisecond
	// loginWait is how long an attempt may wait in the queues.
	loginWait = 10 * time.Second
)

// loginQueues limit the CPU time spent on password hashes and share it fairly. An attempt waits behind the other
// attempts of its client, then of its middleware, then of its namespace.
type loginQueues struct {
	limit.Queue[loginQueue]
	slots int // concurrent attempts per queue
}

// loginQueue identifies a queue.
type loginQueue struct {
	client    string
	users     *userList
	namespace string
	slow      bool
}

func newLoginQueues() *loginQueues { return &loginQueues{slots: max(1, runtime.GOMAXPROCS(0)/4)} }

// run calls verify when the attempt reaches the front of all its queues. It returns an error if the wait is too long.
func (l *loginQueues) run(req *http.Request, users *userList, namespace string, verify func()) error {
	ctx, cancel := context.WithTimeout(req.Context(), loginWait)
	defer cancel()
	for _, queue := range []loginQueue{
		{users: users, client: "client " + limit.Client(req.RemoteAddr)},
		{users: users},
		{namespace: namespace, slow: users.cost > slowLoginCost},
	} {
		release, err := l.Acquire(ctx, queue, l.slots)
		if err != nil {
			return err
		}
		defer release()
	}
	verify()
	return nil
}

// userList holds the users of a basicauth middleware.
type userList struct {
	hashes   map[string]passwordHash    // by name
	classes  map[hashClass]passwordHash // one hash of each class
	cost     time.Duration              // of a failed attempt
	salt     string
	verified *lru.Cache[[sha256.Size]byte, struct{}]
}

func newUserList(entries []string) (*userList, error) {
	u := &userList{hashes: map[string]passwordHash{}, classes: map[hashClass]passwordHash{}, salt: rand.Text()}
	for _, entry := range entries {
		name, text, _ := strings.Cut(strings.TrimSpace(entry), ":")
		hash, ok := parseHash(text)
		if !ok {
			return nil, fmt.Errorf("has a password for user %q that is not an htpasswd hash", name)
		}
		u.hashes[name] = hash
		if _, seen := u.classes[hash.class]; !seen {
			u.classes[hash.class] = hash
			u.cost += hash.class.cost
		}
		if u.cost > maxLoginCost {
			return nil, errors.New("has password hashes that take too long to verify: use bcrypt with one cost of " +
				"at most 17")
		}
	}
	if len(u.hashes) == 0 {
		return nil, errors.New("requires a password but has no users")
	}
	var err error
	u.verified, err = lru.New[[sha256.Size]byte, struct{}](maxCachedLogins)
	return u, err
}

// verify checks a password. Every failure verifies one hash of each class, so its duration does not reveal whether the
// user exists.
func (u *userList) verify(name, password string) bool {
	userHash, exists := u.hashes[name]
	if exists && userHash.verify(password) {
		return true
	}
	for class, hash := range u.classes {
		if !exists || class != userHash.class {
			hash.verify(password)
		}
	}
	return false
}

// authenticate reports whether a request has valid credentials. It returns an error if there are too many attempts.
func (u *userList) authenticate(r *request, req *http.Request) (name string, valid bool, err error) {
	name, password, sent := req.BasicAuth()
	if !sent {
		return "", false, nil
	}
	key := sha256.Sum256([]byte(u.salt + strconv.Quote(name) + password))
	if _, known := u.verified.Get(key); known {
		return name, true, nil
	}
	err = r.proxy.logins.run(req, u, r.route.service.Namespace, func() {
		// A request that was ahead in the queue may have had the same credentials.
		if valid = u.verified.Contains(key) || u.verify(name, password); valid {
			u.verified.Add(key, struct{}{})
		}
	})
	return name, valid, err
}

// basicAuth returns a middleware that requires HTTP basic authentication.
func basicAuth(a *state.RouteBasicAuth) (middleware, error) {
	users, err := newUserList(a.Users)
	if err != nil {
		return nil, err
	}
	realm := strconv.Quote(cmp.Or(a.Realm, "restricted"))
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			name, valid, err := users.authenticate(requestOf(w), req)
			if err != nil {
				w.Header().Set("Retry-After", "5")
				writeStatus(w, http.StatusTooManyRequests, "too many login attempts are waiting; try again later")
				return
			}
			if !valid {
				w.Header().Set("WWW-Authenticate", "Basic realm="+realm)
				writeStatus(w, http.StatusUnauthorized, "a user name and password are required")
				return
			}
			if a.RemoveHeader {
				req.Header.Del("Authorization")
			}
			if a.HeaderField != "" {
				ingress.DeleteHeader(req.Header, a.HeaderField)
				req.Header.Set(a.HeaderField, name)
			}
			next.ServeHTTP(w, req)
		})
	}, nil
}
