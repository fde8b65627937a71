package dockermove

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/docker"
	"github.com/drover-io/drover/state"
)

func (w *world) addForeign(m docker.Mount) {
	w.run("other", "other:1", m).Config.Labels = nil
}

func (w *world) makeRemote() { w.info = docker.Info{Name: "old"} }

func (w *world) mountMedia() {
	w.edit(`"./up:/up"`, `"./up:/up", "/srv/media:/media"`)
	media := docker.Mount{Type: "bind", Source: "/srv/media", Destination: "/media", RW: true}
	w.container("web").Mounts = append(w.container("web").Mounts, media)
}

func TestRefusalsPrecedeTheStop(t *testing.T) {
	label := func(w *world, name, value string) { w.container("db").Config.Labels[name] = value }
	for want, change := range map[string]func(*world){
		`has no project "shop"`:    func(w *world) { w.containers, w.volumes = nil, nil },
		`already has job "shop"`:   func(w *world) { w.job = &state.Job{} },
		"already has volume":       func(w *world) { w.addVolume("shop_db", false) },
		"is paused":                func(w *world) { w.container("db").State.Paused = true },
		"`docker compose run`":     func(w *world) { w.run("once", "db").Config.Labels[oneOffLabel] = "True" },
		`runs service "mail"`:      func(w *world) { w.run("mail", "mail:1") },
		"--scale web=2":            func(w *world) { w.run("web2", "web:1").Config.Labels[serviceLabel] = "web" },
		"the file /srv/prod.yml":   func(w *world) { label(w, filesLabel, "/srv/compose.yml,/srv/prod.yml") },
		"the file /srv/prod.env":   func(w *world) { label(w, envFilesLabel, "/srv/prod.env") },
		"but the files have db:18": func(w *world) { w.edit("db:latest", "db:18") },
		"no longer has the image":  func(w *world) { delete(w.images, "id-db") },
		"which no node has":        func(w *world) { w.images["id-db"].Architecture = "arm64" },
		"which the files lack":     func(w *world) { w.edit(`"./up:/up"`, "") },
		"Docker has both":          func(w *world) { w.edit(`"./up:/up"`, `"db:/up"`) },
		"is a file on Docker":      func(w *world) { w.files[w.up()] = map[string]string{".": "text"} },
		"of another project":       func(w *world) { w.addForeign(w.container("db").Mounts[0]) },
		"which is not a node":      func(w *world) { w.mountMedia(); w.makeRemote() },
		"would lack /srv/media":    func(w *world) { w.mountMedia(); w.planNode = "n2" },
		"--allow-moves":            func(w *world) { w.planNode = "n2" },
		"--in-place ./up":          func(w *world) { w.files[w.up()]["film"] = strings.Repeat("a", 1000) },
		"does not need":            func(w *world) { w.files["volume shop_db"]["log"] = strings.Repeat("a", 1000) },
		"take over Docker's ports": func(w *world) { w.fail["may take"] = api.ErrForbidden },
		"prepare the copy":         func(w *world) { w.fail["may import"] = api.ErrForbidden },
		"broken":                   func(w *world) { w.fail["plan"] = errBroken },

		"would be empty": func(w *world) {
			w.edit(`"db:latest",`, `"db:latest", environment: {MODE: ""},`)
			w.container("db").Config.Env = []string{"MODE=live"}
		},
		"would get no volume": func(w *world) {
			w.edit(`"db:latest",`, `"db:latest", scale: 2,`)
			w.declare("/queue")
		},
		"docker compose create": func(w *world) {
			w.makeRemote()
			w.containers = nil
			delete(w.files, w.up())
		},
	} {
		inWorld(t, want, func(t *testing.T, w *world) {
			change(w)
			w.wantError(w.move(), want)
			if slices.Contains(w.log, "record") || slices.Contains(w.log, "stop web") {
				t.Errorf("got %q", w.log)
			}
		})
	}
}

func TestWhatIsCopied(t *testing.T) {
	const usual = "shop_db[rows] shop_up[photo]"
	external := func(w *world) { w.edit("{db: {}}", "{db: {external: true, name: shop_db}}") }

	for name, c := range map[string]struct {
		change func(*world)
		want   string
	}{
		"an image's VOLUME":    {func(w *world) { w.declare("/queue") }, "shop-db-queue-HASH[0][queue] " + usual},
		"a VOLUME in a volume": {func(w *world) { w.declare("/db/data") }, "shop_db[data/queue rows] shop_up[photo]"},
		"a cache":              {func(w *world) { w.declare("/var/cache/db") }, usual},
		"an external volume":   {external, usual},
		"after down":           {func(w *world) { w.containers = nil }, usual},
		"a remote engine":      {(*world).makeRemote, usual},
		"a path of the node":   {(*world).mountMedia, usual},

		"an anonymous volume": {func(w *world) {
			w.edit(`"db:/db"`, `"db:/db", "/queue"`)
			w.declare("/queue")
		}, "shop.anonymous/db/queue[0][queue] " + usual},
		"a renamed volume": {func(w *world) {
			w.edit("{db: {}}", "{db: {name: new}}")
		}, "new[rows] shop_up[photo]"},
		"an external volume of another job": {func(w *world) {
			external(w)
			w.addVolume("shop_db", false).Allocations = []api.VolumeUser{{JobID: "blog"}}
		}, "shop_up[photo]"},
		"a network share": {func(w *world) {
			w.edit("{db: {}}", `{db: {driver_opts: {type: nfs, o: "addr=nas", device: ":/db"}}}`)
			w.volumes[0].Options = map[string]string{"type": "nfs"}
		}, "shop_up[photo]"},
		"a reader in another project": {func(w *world) {
			w.addForeign(docker.Mount{Type: "volume", Name: "shop_db"})
		}, usual},
		"a removed service and mount with --prune": {func(w *world) {
			w.project.Prune = true
			w.run("proxy", "traefik")
			w.edit(`"./up:/up"`, "")
		}, "shop_db[rows]"},
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			c.change(w)
			w.must(w.move())
			if got := regexp.MustCompile(`[0-9a-f]{8}`).ReplaceAllString(w.describeData(), "HASH"); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestInPlace(t *testing.T) {
	inWorld(t, "offered", func(t *testing.T, w *world) {
		w.files[w.up()]["film"] = strings.Repeat("a", 1000)
		w.project.Yes, w.answers = false, "y\n"
		s := w.survey()
		w.must(s.Check(t.Context()))

		want := map[string]string{"./up": w.up()}
		if got, err := s.OfferInPlace(t.Context()); err != nil || !maps.Equal(got, want) {
			t.Errorf("got %v and %v", got, err)
		}
		if got, err := s.NamedInPlace([]string{"up/"}); err != nil || !maps.Equal(got, want) {
			t.Errorf("got %v and %v", got, err)
		}
		_, err := s.NamedInPlace([]string{"down"})
		w.wantError(err, "no volume would be copied")
	})
}

func TestFirstApply(t *testing.T) {
	stop := func(w *world) { w.container("web").State.Running, w.container("db").State.Running = false, false }
	imported := func(w *world) { stop(w); w.addVolume("shop_db", false) }

	for name, c := range map[string]struct {
		change     func(*world)
		startEmpty bool
		want       string
	}{
		"stopped":          {change: stop, want: `volume "shop_db" would start without`},
		"after down":       {change: func(w *world) { w.containers = nil }, want: "--from-docker"},
		"on purpose":       {change: stop, startEmpty: true},
		"copied by hand":   {change: imported},
		"an outdated copy": {change: func(w *world) { w.addVolume("shop_db", false) }, want: "still writes"},
		"an empty volume":  {change: func(w *world) { stop(w); clear(w.files["volume shop_db"]) }},
		"another project":  {change: func(w *world) { w.containers, w.volumes = nil, nil }},
		"anonymous volume": {change: func(w *world) { imported(w); w.declare("/queue") }, want: "shop-db-queue"},
		"remote directory": {change: func(w *world) { imported(w); w.makeRemote() }, want: `"shop_up"`},
		"running":          {change: func(*world) {}, startEmpty: true, want: "container web can write"},

		"a writer of another project": {change: func(w *world) {
			mount := w.container("web").Mounts[0]
			w.containers, w.volumes = nil, nil
			w.addForeign(mount)
		}, want: "container other can write"},
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			c.change(w)
			err := w.survey().CheckFirst(t.Context(), c.startEmpty)
			if c.want == "" {
				w.must(err)
			} else {
				w.wantError(err, c.want)
			}
		})
	}
}

func TestFirstApplyKeepsBuilds(t *testing.T) {
	digest := "sha256:" + strings.Repeat("7", 64)
	pulled := func(w *world) { w.images["id-db"].RepoDigests = []string{"db@" + digest} }
	deleted := func(w *world) { pulled(w); w.fail["registry"] = errBroken }
	foreign := func(w *world) { w.images["id-db"].Architecture = "arm64" }
	built := func(w *world) { w.edit(`image: "db:latest"`, "build: .") }

	for name, c := range map[string]struct {
		change  func(*world)
		rebuild bool
		want    string
	}{
		"in the registry": {change: pulled, want: "db:latest@" + digest},
		"no longer there": {change: deleted, want: "db:latest@digest-of-id-db"},
		"a local build":   {change: built, rebuild: true, want: "shop-db:1"},
		"a build after down": {change: func(w *world) {
			built(w)
			w.containers, w.images["shop-db"] = nil, w.images["id-db"]
		}, rebuild: true, want: "shop-db:1"},
		"an edited tag":        {change: func(w *world) { w.edit("db:latest", "db:18") }, want: "db:18"},
		"another architecture": {change: foreign, want: "db:latest"},
	} {
		inWorld(t, name, func(t *testing.T, w *world) {
			c.change(w)
			s := w.survey()
			s.KeepBuilds(t.Context())
			w.must(s.Import(t.Context(), fakeApplier{w}, ""))

			got := fmt.Sprint(s.Job.Group("db").Tasks[0].Config["image"])
			if !strings.HasSuffix(got, c.want) || (len(s.Unbuilt()) > 0) != c.rebuild {
				t.Errorf("got %s and %d builds, want %s", got, len(s.Unbuilt()), c.want)
			}
		})
	}
}
