package exec

import (
	"fmt"
	"os"
	"os/user"
	"strconv"
	"strings"

	"github.com/drover-io/drover/runtime"
	"github.com/drover-io/drover/runtime/exec/execinit"
)

// lookupUser resolves a task's "user", which is a name or ID, optionally followed by a colon and a group. It returns
// nil for the agent's own user.
func lookupUser(spec string) (*execinit.Credential, error) {
	if spec == "" {
		return nil, nil
	}
	c, err := parseUser(spec)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, runtime.ErrNotRetryable)
	}
	if os.Geteuid() != 0 {
		if int(c.UID) == os.Geteuid() {
			return nil, nil
		}
		return nil, fmt.Errorf("run as user %q: the agent runs as user %d; start the agent as root: %w", spec,
			os.Geteuid(), runtime.ErrNotRetryable)
	}
	return c, nil
}

// homeDir returns a user's home directory. As in a container, it is "/" for a user without a passwd entry.
func homeDir(c *execinit.Credential) string {
	uid := os.Geteuid()
	if c != nil {
		uid = int(c.UID)
	}
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil && u.HomeDir != "" {
		return u.HomeDir
	}
	return "/"
}

func parseUser(spec string) (*execinit.Credential, error) {
	name, group, hasGroup := strings.Cut(spec, ":")
	u, err := user.Lookup(name)
	if _, idErr := parseID(name); err != nil && idErr == nil { // os/user would map an ID that overflows to another user
		if u, err = user.LookupId(name); err != nil {
			u, err = &user.User{Uid: name, Gid: name}, nil // a numeric ID does not need a passwd entry
		}
	}
	if err != nil {
		return nil, fmt.Errorf("unknown user %q", name)
	}
	c := &execinit.Credential{}
	if c.UID, err = parseID(u.Uid); err == nil {
		c.GID, err = parseID(u.Gid)
	}
	if err != nil {
		return nil, fmt.Errorf("user %q: %w", name, err)
	}
	if u.Username != "" {
		ids, _ := u.GroupIds()
		for _, id := range ids {
			if n, err := parseID(id); err == nil {
				c.Groups = append(c.Groups, n)
			}
		}
	}
	if !hasGroup {
		return c, nil
	}
	if g, err := user.LookupGroup(group); err == nil {
		group = g.Gid
	}
	if c.GID, err = parseID(group); err != nil {
		return nil, fmt.Errorf("unknown group %q", group)
	}
	return c, nil
}

func parseID(s string) (uint32, error) {
	n, err := strconv.ParseUint(s, 10, 31)
	return uint32(n), err
}
