package apiserver

import (
	"net"
	"slices"
	"strings"
	"testing"
)

// namespacedConn is the connection of a task that is named NAMESPACE/TASK.
type namespacedConn struct {
	net.Conn
	task string
}

func (c namespacedConn) Namespace() string    { return strings.Split(c.task, "/")[0] }
func (c namespacedConn) RemoteAddr() net.Addr { return &net.UnixAddr{Name: c.task} }
func (c namespacedConn) Close() error         { return nil }

// connectingTasks accepts one connection for each name.
type connectingTasks struct {
	net.Listener
	tasks []string
}

func (l *connectingTasks) Accept() (net.Conn, error) {
	if len(l.tasks) == 0 {
		return nil, net.ErrClosed
	}
	c := namespacedConn{task: l.tasks[0]}
	l.tasks = l.tasks[1:]
	return c, nil
}

func TestTaskConnectionsAreLimitedByNamespace(t *testing.T) {
	var rejected []string
	s := &Server{b: Backend{
		Limits:   Limits{MaxConns: 8, MaxConnsPerClient: 1},
		Rejected: func(_, client string) { rejected = append(rejected, client) },
	}}
	l := s.limitTasks(&connectingTasks{tasks: []string{"shop/a", "shop/a", "shop/b", "shop/c", "bank/a"}})

	for _, want := range []string{"shop/a", "shop/b", "bank/a"} {
		if c, err := l.Accept(); err != nil || c.RemoteAddr().String() != want {
			t.Fatalf("accepted %v, %v; want %s", c, err, want)
		}
	}
	if want := []string{"shop/a", "the tasks of namespace shop"}; !slices.Equal(rejected, want) {
		t.Errorf("rejected %q, want %q", rejected, want)
	}
}
