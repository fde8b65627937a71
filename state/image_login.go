package state

import (
	"fmt"
	"iter"
	"slices"

	"github.com/drover-io/drover/state/feature"
)

// RegistryLogin holds a namespace's credentials for a registry. Its password is encrypted like a variable, but only
// agents can read it. From level 6 on.
type RegistryLogin struct {
	Namespace   string
	Host        string // as in image names: "docker.io", "10.0.0.1:5000"
	Username    string
	Sealed      []byte // the password
	DataKey     string // ID of the DataKey that decrypts Sealed
	ModifyTime  int64  // cluster time
	CreateIndex uint64
	ModifyIndex uint64
}

// maxRegistryLogins limits the logins of a namespace.
const maxRegistryLogins = 100

func registryLoginTable() tableSpec[RegistryLogin] {
	return tableSpec[RegistryLogin]{
		name: "registry-logins", key: func(l *RegistryLogin) string { return rowKey(l.Namespace, l.Host) },
		backup:   backupPlain,
		indexes:  func(l *RegistryLogin) (*uint64, *uint64) { return &l.CreateIndex, &l.ModifyIndex },
		commands: []commandKind{command[PutRegistryLogin](), command[DeleteRegistryLogin]()},
		times:    func(l *RegistryLogin) []int64 { return []int64{l.ModifyTime} },
	}
}

// RegistryLogin returns a namespace's login for a registry, or nil.
func (s *Snapshot) RegistryLogin(namespace, host string) *RegistryLogin {
	return tableOf[RegistryLogin](s).get(rowKey(namespace, host))
}

// RegistryLogins yields the logins of a namespace ("*" means all), sorted by namespace and host.
func (s *Snapshot) RegistryLogins(namespace string) iter.Seq[*RegistryLogin] {
	if namespace == "*" {
		return tableOf[RegistryLogin](s).all()
	}
	return tableOf[RegistryLogin](s).prefixed(rowKey(namespace, ""))
}

// PutRegistryLogin creates or replaces a login.
type PutRegistryLogin struct {
	Login RegistryLogin // its Raft indexes and timestamp are ignored
	Time  int64
}

func (c PutRegistryLogin) info() commandInfo {
	return commandInfo{kind: "PutRegistryLogin", level: feature.RegistryLogins, at: c.Time,
		object: "registry login " + c.Login.Namespace + "/" + c.Login.Host}
}

func (c PutRegistryLogin) apply(t *tx) (any, error) {
	l := c.Login
	encrypted := len(l.Sealed) > 0 && t.next.DataKey(l.DataKey) != nil
	if !encrypted || checkName(l.Namespace) != nil || !validImageHost(l.Host) {
		return nil, fmt.Errorf("store a registry login: the password is not encrypted, or the namespace or host is "+
			"invalid: %w", ErrInvalid)
	}
	if err := t.next.checkNotDeleted(l.Namespace); err != nil {
		return nil, err
	}

	l.CreateIndex, l.ModifyTime = 0, t.now
	if old := t.next.RegistryLogin(l.Namespace, l.Host); old != nil {
		l.CreateIndex = old.CreateIndex
	} else if len(slices.Collect(t.next.RegistryLogins(l.Namespace))) >= maxRegistryLogins {
		return nil, fmt.Errorf("namespace %q already has %d registry logins; remove one with `drover registry "+
			"logout`: %w", l.Namespace, maxRegistryLogins, ErrLimit)
	}

	tableOf[RegistryLogin](t.next).put(t, &l)
	t.ensureNamespace(l.Namespace)
	return Done{Index: t.index}, nil
}

// DeleteRegistryLogin removes a login.
type DeleteRegistryLogin struct {
	RequestID       string
	Namespace, Host string
	Time            int64
}

func (c DeleteRegistryLogin) info() commandInfo {
	return commandInfo{kind: "DeleteRegistryLogin", level: feature.RegistryLogins, at: c.Time, request: c.RequestID,
		object: "registry login " + c.Namespace + "/" + c.Host}
}

func (c DeleteRegistryLogin) apply(t *tx) (any, error) {
	if t.next.RegistryLogin(c.Namespace, c.Host) == nil {
		return nil, fmt.Errorf("login of namespace %q for registry %q: %w", truncate(c.Namespace, maxNameBytes),
			truncateImageName(c.Host), ErrNotFound)
	}

	tableOf[RegistryLogin](t.next).remove(t, rowKey(c.Namespace, c.Host))
	return Done{Index: t.index}, nil
}

// removeRegistryLogins keeps a later namespace of the same name from inheriting the logins of a deleted one.
func (t *tx) removeRegistryLogins(namespace string) {
	for _, l := range slices.Collect(t.next.RegistryLogins(namespace)) {
		tableOf[RegistryLogin](t.next).remove(t, rowKey(l.Namespace, l.Host))
	}
}
