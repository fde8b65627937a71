package apiserver

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/images/pinning"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/jobspecs/taskconfig"
	"github.com/drover-io/drover/state"
)

// maxRegistryUsername limits a user name, in bytes.
const maxRegistryUsername = 256

func registryHandlers() handlers {
	return handlers{
		"job.pin":                      withBody(pinJobs),
		"registry.list":                read(listRegistryLogins, nil),
		"registry.login":               withBody(putRegistryLogin),
		"registry.logout":              respond(deleteRegistryLogin),
		"node-protocol.registry.login": withPeerBody(protoRegistryLogin),
		"node-protocol.registry.query": withPeerBody(protoQueryRegistry),
	}
}

// loginEncryptionContext binds a password to its namespace and registry. Stored logins depend on this format.
func loginEncryptionContext(l *state.RegistryLogin) string {
	return strings.Join([]string{"registry login", l.Namespace, l.Host, l.Username}, "\x00")
}

// registryLogin decrypts a namespace's login, which is empty if there is none. It does not check permissions.
func (s *Server) registryLogin(namespace, host string) (login taskconfig.Credentials, err error) {
	snap := s.b.State.Snapshot()
	l := snap.RegistryLogin(namespace, host)
	if l == nil {
		return login, nil
	}

	key := snap.DataKey(l.DataKey)
	if key == nil {
		return login, api.NewError(api.CodeConflict, "repeat "+wording.InlineCommand("registry login", namespace, host),
			"the login for registry %s was restored from another cluster's snapshot without its encryption key", host)
	}
	password, err := s.b.Unseal(key.Key, loginEncryptionContext(l), l.Sealed)
	if err != nil {
		return login, fmt.Errorf("read the login for registry %s: %w", host, err)
	}
	return taskconfig.Credentials{Username: l.Username, Password: string(password)}, nil
}

// usableLogin is like registryLogin, but skips a login whose key is missing, so that public images still resolve.
// `drover health` reports that login.
func (s *Server) usableLogin(namespace, host string) (taskconfig.Credentials, error) {
	snap := s.b.State.Snapshot()
	if l := snap.RegistryLogin(namespace, host); l != nil && snap.DataKey(l.DataKey) == nil {
		return taskconfig.Credentials{}, nil
	}
	return s.registryLogin(namespace, host)
}

func listRegistryLogins(c *call, snap *state.Snapshot) ([]api.RegistryLoginView, error) {
	rows := filtered(snap.RegistryLogins(c.opts.namespace), func(l *state.RegistryLogin) bool {
		return c.canSee(l.Namespace) && strings.HasPrefix(l.Host, c.opts.prefix)
	})
	key := func(l *state.RegistryLogin) string { return l.Namespace + "\x00" + l.Host }
	return page(c, rows, key, func(l *state.RegistryLogin) api.RegistryLoginView { return loginView(snap, l) })
}

func loginView(snap *state.Snapshot, l *state.RegistryLogin) api.RegistryLoginView {
	return api.RegistryLoginView{
		Namespace: l.Namespace, Host: l.Host, Username: l.Username, ModifyTime: snap.Date(l.ModifyTime),
		Locked: snap.DataKey(l.DataKey) == nil,
	}
}

// exposedLogins lists the logins that an agent was able to read.
func (c *call) exposedLogins(snap *state.Snapshot, m *knownAgent) (shown []api.RegistryLoginView, hidden int) {
	exposed := slices.Collect(snap.RegistryLogins(api.AllNamespaces))
	if n := snap.Node(m.id); n != nil && !m.server {
		exposed = pinning.LoginsOn(snap, n)
	}

	for _, l := range exposed {
		if c.grant.Allows(api.CapReadJob, l.Namespace) {
			shown = append(shown, loginView(snap, l))
		}
	}
	return shown, len(exposed) - len(shown)
}

func checkRegistryHost(host string) error {
	if _, err := state.ParseImage(host + "/image"); err != nil || taskconfig.RegistryOf(host+"/image") != host {
		return api.NewError(api.CodeInvalid, "use the start of the image's name, such as ghcr.io or docker.io",
			"the registry must be a host name with a dot or a port") // a mistyped one may contain a password
	}
	return nil
}

func checkRegistryCredentials(login *api.RegistryCredentials) error {
	invalid := func(r rune) bool { return r == ':' || unicode.IsControl(r) }
	switch name := login.Username; {
	case name == "" || len(name) > maxRegistryUsername || strings.ContainsFunc(name, invalid):
		return api.NewError(api.CodeInvalid, "",
			"the user name must have 1 to %d bytes, without ':' or control characters", maxRegistryUsername)
	case login.Password == "" || len(login.Password) > pinning.MaxPassword:
		return api.NewError(api.CodeInvalid, "", "the password must have 1 to %d bytes", pinning.MaxPassword)
	}
	return nil
}

func putRegistryLogin(c *call, login *api.RegistryCredentials) (*api.RegistryLoginResponse, error) {
	host := taskconfig.CanonicalRegistry(c.id())
	if err := errs.First(checkRegistryHost(host), checkRegistryCredentials(login)); err != nil {
		return nil, err
	}
	if err := c.tryRegistryLogin(host, login); err != nil {
		return nil, err
	}

	key, err := c.dataKey()
	if err != nil {
		return nil, err
	}
	row := state.RegistryLogin{Namespace: c.opts.namespace, Host: host, Username: login.Username, DataKey: key.ID}
	if row.Sealed, err = c.s.b.Seal(key.Key, loginEncryptionContext(&row), []byte(login.Password)); err != nil {
		return nil, err
	}
	if _, err := c.commit(state.PutRegistryLogin{Login: row, Time: c.s.b.Now()}); err != nil {
		return nil, err
	}

	return &api.RegistryLoginResponse{Namespace: row.Namespace, Host: host}, nil
}

// tryRegistryLogin returns an error unless the registry accepts a login.
func (c *call) tryRegistryLogin(host string, login *api.RegistryCredentials) error {
	anyJob := &state.Job{Namespace: c.opts.namespace, Datacenters: []string{"*"}}
	anyJob.NodePool = state.PoolOf(c.s.b.State.Snapshot().PoolFor(anyJob))
	auth := taskconfig.Credentials{Username: login.Username, Password: login.Password}

	answer := c.queryRegistry(c.ctx, anyJob, &state.TaskGroup{}, api.ImageQuestion{Login: host, Auth: auth.Block()})
	switch {
	case answer.Code == api.CodeForbidden:
		return api.NewError(api.CodeInvalid, "check the user name and the password",
			"registry %s rejected the login, so it was not stored", host)
	case answer.Error != "":
		return api.NewError(api.CodeInvalid,
			"check the host; plain HTTP or a private CA requires a registry block in the agents' configuration",
			"cannot try the login at registry %s, so it was not stored: %s", host, answer.Error)
	}
	return nil
}

func deleteRegistryLogin(c *call) (*api.WriteResponse, error) {
	return c.commit(state.DeleteRegistryLogin{
		RequestID: c.requestID, Namespace: c.opts.namespace, Host: taskconfig.CanonicalRegistry(c.id()),
		Time: c.s.b.Now(),
	})
}

// protoRegistryLogin serves only the node of an allocation, and only for the registries of its images.
func protoRegistryLogin(c *call, req *api.NodeLoginRequest) (*api.RegistryCredentials, error) {
	snap := c.s.b.State.Snapshot()
	a := snap.AllocOn(req.NodeID, req.AllocID)
	if a == nil || a.TerminalClient() {
		return nil, api.NewError(api.CodeForbidden, "", "allocation %s is not running on node %s", req.AllocID,
			req.NodeID)
	}
	if !pinning.UsesRegistry(snap.JobVersion(a.Namespace, a.JobID, a.JobVersion), a.TaskGroup, req.Host) {
		return &api.RegistryCredentials{}, nil
	}

	login, err := c.s.registryLogin(a.Namespace, req.Host)
	return &api.RegistryCredentials{Username: login.Username, Password: login.Password}, err
}
