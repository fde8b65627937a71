package dockermove

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/simtime"
	"github.com/drover-io/drover/state"
)

const (
	onDocker = "db:true:always web:true:always "
	onDrover = "db:false:no web:false:no "
)

var errBroken = errors.New("broken")

// operations are those of a move, in their order.
var operations = []string{
	"import", "import", "create shop_up", "create shop_db", "record", "stop web", "stop db", "fill", "fill",
	"restart=no db,web", "take [80]", "submit", "record", "wait", "record",
}

func inWorld(t *testing.T, name string, test func(*testing.T, *world)) {
	t.Run(name, func(t *testing.T) { simtime.Test(t, func(t *testing.T) { test(t, newWorld(t)) }) })
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatalf("%v\n%s", err, &w.out)
	}
}

func (w *world) wantError(err error, text string) {
	w.t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		w.t.Fatalf("got %v, want an error with %q\n%s", err, text, &w.out)
	}
}

func (w *world) wantMoved(rows string) {
	w.t.Helper()
	if got := w.docker(); got != onDrover || w.job == nil || w.job.Stop || w.data["shop_db"]["rows"] != rows {
		w.t.Errorf("got Docker with %s, the job %t and the data %v, want %s", got, w.job != nil, w.data, rows)
	}
}

func (w *world) wantBack() {
	w.t.Helper()
	if got := w.docker(); got != onDocker || w.job != nil || w.isTaken {
		w.t.Errorf("got Docker with %s, the job %t and the port taken %t\n%s", got, w.job != nil, w.isTaken, &w.out)
	}
}

func TestMove(t *testing.T) {
	inWorld(t, "steps", func(t *testing.T, w *world) {
		w.must(w.move())
		w.wantMoved("16")
		if diff := cmp.Diff(operations, w.log); diff != "" {
			t.Error(diff)
		}
		if got := w.job.Group("db").Tasks[0].Config["image"]; got != "db:latest@digest-of-id-db" {
			t.Errorf("got the image %s", got)
		}
		if !strings.HasSuffix(w.out.String(), "To go back: drover apply --back-to-docker shop\n") {
			t.Errorf("got %s", &w.out)
		}

		w.log = nil
		w.must(w.back())
		w.wantBack()
		want := []string{
			"record", "stop job purge=false", "stop job purge=true", "return [80]", "restart=always db,web", "start db",
			"start web", "record",
		}
		if diff := cmp.Diff(want, w.log); diff != "" || len(w.data) != 2 {
			t.Errorf("got the volumes %v and %s", w.data, diff)
		}
	})

	inWorld(t, "declined", func(t *testing.T, w *world) {
		w.project.Yes, w.answers = false, "n\n"
		w.wantError(w.move(), "nothing was moved")
		w.project.DryRun = true
		w.must(w.move())
		if len(w.log) > 0 {
			t.Errorf("got %q", w.log)
		}
	})

	inWorld(t, "a stopped container stays stopped", func(t *testing.T, w *world) {
		w.container("web").State.Running = false
		w.must(w.move())
		w.isTaken = false
		w.must(w.back())
		if w.docker() != "db:true:always web:false:always " {
			t.Errorf("got %s", w.docker())
		}
	})
}

func TestWaitsForBusyAgent(t *testing.T) {
	for _, op := range []string{"import", "fill"} {
		inWorld(t, op, func(t *testing.T, w *world) {
			w.before[op] = func() {
				w.fail[op] = api.ErrBusy
				w.before[op] = func() { clear(w.fail) }
			}
			w.must(w.move())
			w.wantMoved("16")
		})
	}
}

func TestFailureGoesBack(t *testing.T) {
	for _, op := range slices.Compact(slices.Concat(operations[:len(operations)-1], []string{"read volume shop_db"})) {
		inWorld(t, op+" fails", func(t *testing.T, w *world) {
			w.fail[op] = errBroken
			w.wantError(w.move(), "broken")
			w.wantBack()
			if op != "wait" && (len(w.stored) > 0 || len(w.containers) > 2) {
				t.Errorf("%d volumes and %d containers are left", len(w.stored), len(w.containers))
			}

			clear(w.fail)
			w.files["volume shop_db"]["rows"] = "17"
			w.must(w.move())
			w.wantMoved("17")
		})

		inWorld(t, "hangup at "+op, func(_ *testing.T, w *world) {
			w.before[op] = func() {
				w.signals <- syscall.SIGHUP
				<-w.running.Done()
			}
			w.wantError(w.move(), "interrupted")
			w.wantBack()
		})
	}

	inWorld(t, "lost output", func(_ *testing.T, w *world) {
		w.before["stop db"] = func() { w.fail["read output"] = syscall.EPIPE }
		w.wantError(w.move(), "broken pipe")
		w.wantBack()
	})

	inWorld(t, "a container runs during the copy", func(_ *testing.T, w *world) {
		w.before["restart=no db,web"] = func() { w.container("db").State.Running = true }
		w.wantError(w.move(), "started container db")
		w.wantBack()
	})

	inWorld(t, "a container is replaced after the plan", func(t *testing.T, w *world) {
		w.before["import"] = func() { w.container("db").ID = "other" }
		w.wantError(w.move(), "changed since the plan")
		if slices.Contains(w.log, "stop web") {
			t.Errorf("got %q", w.log)
		}
	})

	inWorld(t, "the service starts on another node", func(_ *testing.T, w *world) {
		w.before["wait"] = func() { w.planNode = "n2" }
		w.wantError(w.move(), "address would change")
		w.wantBack()
	})
}

func TestKilledMove(t *testing.T) {
	kill := func(w *world, op string) {
		w.before[op] = func() { w.killed = true }
		w.wantError(w.move(), "killed")
		w.killed = false
	}

	for _, op := range slices.Compact(slices.Clone(operations[:len(operations)-2])) {
		inWorld(t, "repeated after "+op, func(_ *testing.T, w *world) {
			kill(w, op)
			w.files["volume shop_db"]["rows"] = "17" // as after a reboot
			w.must(w.move())
			w.wantMoved("17")
			w.must(w.back())
			w.wantBack()
		})
	}

	for _, op := range []string{"stop db", "fill", "take [80]", "submit", "wait"} {
		inWorld(t, "back after "+op, func(_ *testing.T, w *world) {
			kill(w, op)
			if w.job == nil {
				w.wantError(w.survey().CheckFirst(w.t.Context(), true), "was interrupted")
			}
			w.must(w.back())
			w.wantBack()
		})
	}

	inWorld(t, "the job has served since", func(_ *testing.T, w *world) {
		kill(w, "wait")
		w.data["shop_db"]["rows"] = "written on Drover"
		w.must(w.move())
		w.wantMoved("written on Drover")
	})

	inWorld(t, "the job is unhealthy at the repeat", func(_ *testing.T, w *world) {
		kill(w, "wait")
		w.fail["wait"] = errBroken
		w.wantError(w.move(), "broken")
		w.wantMoved("16")
	})

	inWorld(t, "the job has served and was deleted", func(_ *testing.T, w *world) {
		kill(w, "wait")
		w.job = nil
		w.wantError(w.move(), "add --prune")
	})

	inWorld(t, "on the way back", func(_ *testing.T, w *world) {
		w.must(w.move())
		w.before["stop job purge=true"] = func() { w.killed = true }
		w.wantError(w.back(), "killed")
		w.killed = false

		w.wantError(w.move(), "on its way back")
		w.must(w.back())
		w.wantBack()
	})
}

func TestRepeatedMove(t *testing.T) {
	moved := func(w *world) {
		w.must(w.move())
		w.data["shop_db"]["rows"], w.files["volume shop_db"]["rows"] = "written on Drover", "17"
	}

	inWorld(t, "after success", func(_ *testing.T, w *world) {
		moved(w)
		w.must(w.move())
		w.wantMoved("written on Drover")
	})
	inWorld(t, "after the job was deleted", func(_ *testing.T, w *world) {
		moved(w)
		w.job = nil
		w.wantError(w.move(), `already has volume "shop_db"`)
	})
	inWorld(t, "after Docker was started by hand", func(_ *testing.T, w *world) {
		moved(w)
		w.container("db").State.Running = true
		w.wantError(w.move(), "Docker runs it again")
	})
	inWorld(t, "after going back", func(_ *testing.T, w *world) {
		moved(w)
		w.must(w.back())
		w.wantError(w.survey().CheckFirst(w.t.Context(), true), "earlier copy")
		w.wantError(w.move(), "add --prune")
		w.project.Prune = true
		w.must(w.move())
		w.wantMoved("17")
	})
	inWorld(t, "into a volume that was created since", func(_ *testing.T, w *world) {
		moved(w)
		w.must(w.back())
		w.addVolume("shop_db", false)
		w.wantError(w.move(), `already has volume "shop_db"`)
	})
	inWorld(t, "to another cluster", func(_ *testing.T, w *world) {
		moved(w)
		w.node.Name = "other"
		w.wantError(w.move(), "another cluster")
		w.wantError(w.back(), "another cluster")
	})
}

func TestGoingBackStopsNothingInVain(t *testing.T) {
	for want, change := range map[string]func(*world){
		"no longer has container db":   func(w *world) { w.container("db").ID = "other" },
		"no longer has volume shop_db": func(w *world) { w.volumes = nil },
		"shop_db is empty":             func(w *world) { clear(w.files["volume shop_db"]) },
		"cannot be read":               func(w *world) { delete(w.files, w.up()) },
		"another cluster":              func(w *world) { w.fail["read cluster"] = api.ErrForbidden; clear(w.stored) },
		"record the way back":          func(w *world) { w.fail["record"] = errBroken },
		"docker start db":              func(w *world) { w.fail["read job"] = api.ErrUnreachable },
		"is lost":                      func(w *world) { w.status = state.ClientLost },
	} {
		inWorld(t, want, func(t *testing.T, w *world) {
			w.must(w.move())
			change(w)
			w.wantError(w.back(), want)
			if w.job == nil || strings.Contains(w.docker(), "true") {
				t.Errorf("got Docker with %s and the job %t", w.docker(), w.job != nil)
			}
		})
	}
}

func TestGoingBack(t *testing.T) {
	inWorld(t, "asks", func(t *testing.T, w *world) {
		w.must(w.move())
		w.wantError(w.mover().GoBack(t.Context(), "shop", Consent{}), "nothing was stopped")
		w.wantMoved("16")

		w.answers = "y\n"
		w.must(w.mover().GoBack(t.Context(), "shop", Consent{}))
		w.wantBack()
	})

	inWorld(t, "to a project that was down", func(t *testing.T, w *world) {
		w.containers = nil
		w.must(w.move())
		w.must(w.back())
		if !strings.Contains(w.out.String(), "Docker is not running it") {
			t.Errorf("got %s", &w.out)
		}
	})

	inWorld(t, "is undone", func(t *testing.T, w *world) {
		w.fail["wait"] = errBroken
		w.wantError(w.move(), "broken")
		w.container("web").State.Running, w.container("db").State.Running = false, false
		w.wantError(w.survey().CheckFirst(t.Context(), false), "add --start-empty")
		w.must(w.survey().CheckFirst(t.Context(), true))
		if !w.isTaken {
			t.Error("the ports stay Docker's")
		}
		w.wantError(w.move(), "add --prune")
	})
}

func TestMoveAwaitsDeployment(t *testing.T) {
	deploy := func(w *world, meanwhile func()) error {
		w.before["wait"] = func() { w.job.Rollout, w.restarts = &state.Rollout{Status: state.RolloutRunning}, 1 }
		w.before["read job"] = func() { w.before["read job"] = meanwhile }
		w.project.Timeout = time.Minute
		return w.move()
	}

	inWorld(t, "succeeds", func(_ *testing.T, w *world) {
		w.must(deploy(w, func() { w.job.Rollout.Status = state.RolloutSuccessful }))
		w.wantMoved("16")
	})
	for want, meanwhile := range map[string]func(*world){
		`"web" has crashed`:     func(w *world) { w.restarts, w.job.Rollout.Status = 2, state.RolloutSuccessful },
		"not succeeded: failed": func(w *world) { w.job.Rollout.Status = state.RolloutFailed },
		"within 1m":             func(*world) {},
	} {
		inWorld(t, want, func(_ *testing.T, w *world) {
			w.wantError(deploy(w, func() { meanwhile(w) }), want)
			w.wantBack()
		})
	}
}

func (w *world) describeData() string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(w.data)) {
		all = append(all, fmt.Sprint(name, slices.Sorted(maps.Keys(w.data[name]))))
	}
	return strings.Join(all, " ")
}
