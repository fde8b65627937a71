package compose

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

const pooledProject = `name: shop
services:
  db: {image: db, restart: always, volumes: [data:/data]}
  migrate: {image: migrations, volumes: [cache:/cache], depends_on: [db]}
  web:
    image: app
    restart: always
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: [files:/files]
    x-drover: {revert_data: true, newer_images: auto, image_age: 720h}
  static: {image: nginx, volumes: ["files:/srv:ro"]}
  dump: {image: db, depends_on: [db], volumes: [data:/data], x-drover: {schedule: "@daily"}}
volumes:
  data: {x-drover: {capacity: 10GiB, replicas: 1}}
  files: {name: uploads, x-drover: {capacity: 16MiB}}
  cache: {}
`

func TestPoolVolumes(t *testing.T) {
	_, j := convertApplication(t, pooledProject)
	for name, want := range map[string]string{
		"db": "shop_data", "migrate": "shop_data", "web": "shop_data uploads", "static": "", "dump": "",
	} {
		g := j.Group(name)
		if got := strings.Join(g.Update.SnapshotVolumes(), " "); got != want {
			t.Errorf("%s takes snapshots of %q, want %q", name, got, want)
		}
		if g.Singleton != (name == "db") {
			t.Errorf("%s has singleton = %t", name, g.Singleton)
		}
	}

	for _, name := range []string{"db", "dump"} {
		v := j.Group(name).Volumes["shop_data"]
		if v.CapacityMB != 10<<10 || v.Replicas != 1 || v.AccessMode != "single-node-multi-writer" {
			t.Errorf("%s has the volume %+v", name, v)
		}
	}
	if v := j.Group("migrate").Volumes["shop_cache"]; !v.Create || v.ConfiguresPool() {
		t.Errorf("a volume without x-drover is %+v", v)
	}
	if static := j.Group("static"); static.Writes("uploads") || static.Volumes["uploads"].CapacityMB != 16 {
		t.Errorf("a service that only reads has the volume %+v", static.Volumes["uploads"])
	}

	u := j.Group("web").Update
	if !u.RevertData || u.NewerImages != state.NewerImagesAuto || u.ImageAge != 720*time.Hour {
		t.Errorf("web has %+v", u)
	}
}

func TestCapacityAloneKeepsTheAllocations(t *testing.T) {
	const project = "name: shop\nservices: {db: {image: db, volumes: [data:/data]}}\nvolumes: {data: {KEYS}}"
	_, plain := convertApplication(t, strings.Replace(project, "KEYS", "", 1))
	_, pooled := convertApplication(t, strings.Replace(project, "KEYS", "x-drover: {capacity: 1GiB, replicas: 0}", 1))

	var paths []string
	for _, d := range state.DiffJobs(plain, pooled) {
		paths = append(paths, d.Path)
	}
	const want = "group.db.update.snapshot group.db.volume.shop_data.capacity"
	if got := strings.Join(paths, " "); got != want {
		t.Errorf("the jobs differ in %s, want %s", got, want)
	}
}

func TestSharedPoolVolume(t *testing.T) {
	r, j := convertApplication(t, `name: shop
services:
  web: {image: app, volumes: [data:/data], x-drover: {revert_data: true}}
  worker: {image: app, volumes: [data:/data], deploy: {replicas: 2, update_config: {order: start-first}}}
volumes: {data: {x-drover: {capacity: 1GiB, replicas: 8}}}
`)
	if worker := j.Group("worker"); !worker.Singleton || !j.Group("web").Singleton || worker.Update.MaxSurge != nil {
		t.Errorf("the job is:\n%s", r.Job)
	}
}

func TestFailureOfAServiceWithAVolume(t *testing.T) {
	for config, want := range map[string]string{
		"":                         "stops first",
		"failure_action: pause":    "stops first, stays",
		"failure_action: rollback": "stops first, reverts",
		"order: start-first":       "starts first, falls back",
	} {
		_, j := convertApplication(t, `name: shop
services:
  web: {image: app, volumes: [data:/data], deploy: {update_config: {`+config+`}}, x-drover: {port: 80}}
volumes: {data: {}}
`)
		g := j.Group("web")
		got := map[bool]string{true: "stops first", false: "starts first"}[g.Alone()]
		for text, isSet := range map[string]bool{
			", stays": g.Update.NoFallback, ", reverts": g.Update.AutoRevert, ", falls back": g.Update.FallBackTogether,
		} {
			if isSet {
				got += text
			}
		}
		if got != want {
			t.Errorf("%q: the service %s, want: %s", config, got, want)
		}
	}
}

func TestInvalidPoolVolume(t *testing.T) {
	const pool = "x-drover: {capacity: 1GiB}"
	for _, c := range []struct{ service, volume, want string }{
		{"", "x-drover: {capacity: 1024}", "4: volumes.vol.x-drover.capacity: invalid value; write a size"},
		{"", "x-drover: {capacity: 15MiB}", "4: volumes.vol.x-drover.capacity: invalid value; write a size"},
		{"", "x-drover: {capacity: 9999999TiB}", "4: volumes.vol.x-drover.capacity: invalid value; write a size"},
		{"", "x-drover: {capacity: [1GiB]}", "4: volumes.vol.x-drover.capacity: invalid value; write a size"},
		{"", "x-drover: {capacity: '${UNSET}'}", "4: volumes.vol.x-drover.capacity: invalid value; it is empty"},
		{"", "x-drover: {capacity: 1GiB, replicas: 9}", "4: volumes.vol.x-drover.replicas: invalid value"},
		{"", "x-drover: {capacity: 1GiB, replicas: -1}", "4: volumes.vol.x-drover.replicas: invalid value"},
		{"", "x-drover: {replica: 1}", `4: volumes.vol.x-drover.replica: unknown key; did you mean "replicas"?`},
		{"", "x-drover: 1GiB", "4: volumes.vol.x-drover: is not a mapping"},
		{"", "external: true, " + pool, "4: volumes.vol.x-drover: would create or change an external volume"},
		{"", "driver: other, " + pool, "4: volumes.vol.x-drover: a pool volume has no driver"},
		{"", "driver_opts: {o: bind, device: /a}, " + pool, "4: volumes.vol.x-drover: a pool volume has no driver"},
		{"", "name: a, " + pool + "}\n  w: {name: a, x-drover: {capacity: 2GiB}", "5: volumes.w.x-drover: another"},
		{"deploy: {mode: global}", pool, "2: a.volumes: "},

		{"x-drover: {revert_data: true, schedule: '@daily'}", pool, "2: a.x-drover.revert_data: has no effect on"},
		{"x-drover: {revert_data: maybe}", pool, "2: a.x-drover.revert_data: invalid value"},
		{"x-drover: {newer_images: [auto]}", pool, "2: a.x-drover.newer_images: invalid value"},
		{"x-drover: {newer_images: auto, image_age: 3d}", pool, "2: a.x-drover.image_age: invalid value"},
		{"x-drover: {image_age: 1h}", pool, "2: a.x-drover.image_age: has no effect without newer_images"},
		{"x-drover: {newer_images: ignore}}\n  b: {image: x, network_mode: 'service:a'", "",
			"3: b.x-drover: the service is updated together with a"},
	} {
		text := "services:\n  a: {image: x, volumes: ['vol:/v'], " + c.service + "}\n" +
			"volumes:\n  vol: {" + c.volume + "}"
		if got := extensionError(t, map[string]string{"compose.yml": text}); !strings.HasPrefix(got,
			"compose.yml:"+c.want) {
			t.Errorf("%s %s:\n got %s\nwant %s", c.service, c.volume, got, c.want)
		}
	}
}

func TestServiceWithAVolumeStaysUpdatedBelowLevel8(t *testing.T) {
	for _, config := range []string{"", "failure_action: rollback"} {
		in := inputToApply(t, map[string]string{"compose.yml": `name: shop
services:
  db: {image: db, restart: always, volumes: [data:/data], deploy: {update_config: {` + config + `}}}
  migrate: {image: migrations, restart: "no", depends_on: [db]}
  web: {image: app, depends_on: {migrate: {condition: service_completed_successfully}}}
volumes: {data: {}}
`})
		in.Unguarded = true
		r, err := Convert(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}

		if u := parseChecked(t, in.Dir, r).Group("db").Update; u.NoFallback != (config == "") || u.AutoRevert {
			t.Errorf("%q: the database has %+v", config, u)
		}
	}
}

// The cluster would refuse the job, because it lists a volume that neither exists nor has a capacity.
func TestVolumeWithOnlyReplicasIsNotListedForSnapshots(t *testing.T) {
	_, j := convertApplication(t, `name: shop
services:
  db: {image: db, restart: always, volumes: [data:/data]}
volumes: {data: {x-drover: {replicas: 1}}}
`)
	if g := j.Group("db"); len(g.Update.SnapshotVolumes()) > 0 || !g.Singleton {
		t.Errorf("the group lists %q, and Singleton is %t", g.Update.SnapshotVolumes(), g.Singleton)
	}
}
