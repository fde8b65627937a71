package proxy

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/internal/testing/simtime"
)

func bcryptOfCost(cost string) string { return "$2y$" + cost + "$" + strings.Repeat("a", 53) }

func TestFailedLoginsDoTheSameWorkForEveryName(t *testing.T) {
	t.Parallel()
	u, err := newUserList([]string{annUser, "bob:" + bcryptOfCost("04"), "cy:" + bcryptOfCost("04"),
		"di:" + bcryptOfCost("05")})
	if err != nil {
		t.Fatal(err)
	}
	verified, want := map[hashClass]int{}, map[hashClass]int{}
	counted := func(h passwordHash) passwordHash {
		return passwordHash{h.class, func(p string) bool {
			verified[h.class]++
			return h.verify(p)
		}}
	}
	for name, h := range u.hashes {
		u.hashes[name] = counted(h)
	}
	for class, h := range u.classes {
		u.classes[class], want[class] = counted(h), 1
	}
	for _, name := range []string{"ann", "bob", "cy", "di", "nobody"} {
		clear(verified)
		if u.verify(name, "wrong") || len(want) != 3 || !maps.Equal(verified, want) {
			t.Errorf("%s: verified %v, want %v", name, verified, want)
		}
	}
	if u.verify("nobody", "secret") || u.verify("bob", "secret") {
		t.Error("the password of another user is accepted")
	}
}

func TestHashesThatTakeTooLongAreRejected(t *testing.T) {
	t.Parallel()
	for hash, ok := range map[string]bool{
		bcryptOfCost("17"): true, bcryptOfCost("18"): false, bcryptOfCost("31"): false,
		"$6$rounds=656000$salt$x": true, "$6$rounds=999999999$salt$x": false, "$5$rounds=+999999999$salt$x": false,
	} {
		if _, err := newUserList([]string{"ann:" + hash}); (err == nil) != ok {
			t.Errorf("%s: %v", hash, err)
		}
	}
}

func TestLoginFloodDelaysOthersLittle(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		queues := &loginQueues{slots: 1}
		attempt := func(client string, users *userList, namespace string) (time.Duration, error) {
			req := httptest.NewRequest(http.MethodGet, "/", nil)
			start := time.Now()
			req.RemoteAddr = client + ":1"
			err := queues.run(req, users, namespace, func() { time.Sleep(users.cost) })
			return time.Since(start), err
		}
		flooded := &userList{cost: 100 * time.Millisecond}
		slow := &userList{cost: 8 * time.Second}
		var flood sync.WaitGroup
		start := time.Now()
		for range 500 {
			flood.Go(func() { _, _ = attempt("192.0.2.1", flooded, "a") })
			flood.Go(func() { _, _ = attempt("192.0.2.1", slow, "a") })
		}
		time.Sleep(time.Second)
		for _, c := range []struct {
			users     *userList
			namespace string
			within    time.Duration
		}{
			{flooded, "a", 200 * time.Millisecond}, {&userList{}, "a", 100 * time.Millisecond}, {&userList{}, "b", 0},
		} {
			if took, err := attempt("192.0.2.2", c.users, c.namespace); err != nil || took > c.within {
				t.Errorf("%+v: took %s: %v", c, took, err)
			}
		}
		flood.Wait()
		if time.Since(start) > loginWait+slow.cost {
			t.Errorf("the flood kept the CPU busy for %s", time.Since(start))
		}
	})
}
