package soak

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/drover-io/drover/api"
)

const (
	secondNamespace = "shop"
	secretPath      = "app/secret" // in both namespaces, with different values
	flagPrefix      = "flags/"
	volumeName      = "records"
)

// jobs returns the job mix. The blocks that job files share are defined in jobfile.go.
func jobs() []*job {
	return []*job{webJob(), proxyJob(), dbJob(), ledgerJob(), ringJob(), logsJob(), reportJob(), schemaJob(), cartJob()}
}

// webJob is a service with checks, an ingress route, a secret and workload identities. Every other release is slow to
// become ready. Its action changes with its tag, which must restart nothing.
func webJob() *job {
	return &job{id: "web", kind: service, counts: []int{3, 2, 4}, host: "web.example.com", file: `
group "g" {
  [[template "service" .]]
  shutdown_delay = "500ms"
  task "main" {
    [[.Container]]
    [[template "task" .]]
    [[template "secret"]]
    env {
      [[template "server" .]]
      WARM_UP = "${[[.Release]] % 2 * 1500}ms"
    }
    identity { env = true }
    identity {
      name     = "renewed"
      aud      = ["nomadproject.io"]
      file     = true
      filepath = "local/` + renewedTokenFile + `"
      ttl      = "30s"
    }
    action "tag" {
      command = "workload"
      args    = ["[[.Tag]]"]
    }
  }
}`,
		wantValues: func(m *model, _ *view) map[string]string {
			return map[string]string{"SECRET": m.variables[api.DefaultNamespace][secretPath]}
		}}
}

// proxyJob is signaled when the allocations of web change, and restarted when the flags do.
func proxyJob() *job {
	return &job{id: "proxy", kind: service, counts: []int{2, 3}, tags: append(tcpTags(), fabioTag), file: `
group "g" {
  [[template "service" .]]
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
    }
    template {
      destination = "local/upstreams.conf"
      data        = "{{ range service \"web\" }}{{ .AllocID }} {{ end }}"
      change_mode = "signal"
      splay       = "0s"
      wait {
        min = "1s"
        max = "4s"
      }
    }
    template {
      destination = "local/flags.conf"
      data        = "{{ range nomadVarList \"flags\" }}{{ .Path }} {{ end }}"
      splay       = "0s"
    }
  }
}`,
		wantValues: func(m *model, v *view) map[string]string {
			upstreams := strings.Join(v.ready(m.job("web")), " ")
			return map[string]string{"upstreams.conf": upstreams, "flags.conf": m.flags()}
		}}
}

// dbJob is the single writer of a volume.
func dbJob() *job {
	return &job{id: "db", kind: service, counts: []int{1}, tags: []string{fabioTag}, file: `
group "g" {
  [[template "service" .]]
  volume "data" {
    type        = "host"
    source      = "` + volumeName + `"
    access_mode = "single-node-single-writer"
  }
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
      DATA = "/data"
      SYNC = "[[if .Bridge]]yes[[end]]" # only a real disk loses unsynced writes
    }
    volume_mount {
      volume      = "data"
      destination = "/data"
    }
  }
}`}
}

// ringJob is an ordered group.
func ringJob() *job {
	return &job{id: "ring", kind: service, counts: []int{2, 3}, ordered: true, file: `
group "g" {
  ordered = true
  [[template "service" .]]
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env {
      [[template "server" .]]
    }
  }
}`}
}

// logsJob is a native process on every node. It reads its template for each request.
func logsJob() *job {
	return &job{id: "logs", kind: system, file: `
type = "system"
group "g" {
  network {
    port "http" {}
  }
  update { min_healthy_time = "1s" }
  task "main" {
    [[.Native]]
    [[template "task" .]]
    env {
      [[template "server" .]]
      DATA = "${NOMAD_TASK_DIR}"
      SYNC = "yes"
    }
    template {
      destination = "local/flags.live"
      data        = "{{ range nomadVarList \"flags\" }}{{ .Path }} {{ end }}"
      change_mode = "noop"
    }
  }
}`,
		wantValues: func(m *model, _ *view) map[string]string { return map[string]string{"flags.live": m.flags()} }}
}

// reportJob starts a run every ten seconds, unless the previous one is still active.
func reportJob() *job {
	return &job{id: "report", kind: periodic, file: `
type = "batch"
periodic {
  cron             = "[[if .Interval]]@every 10s[[else]]*/10 * * * * * *[[end]]"
  prohibit_overlap = true
}
group "g" {
  task "main" {
    [[.Native]]
    [[template "task" .]]
    env { ROLE = "once" }
  }
}`}
}

// schemaJob runs once. cartJob depends on it long after it has completed.
func schemaJob() *job {
	return &job{namespace: secondNamespace, id: "schema", kind: batch, file: `
type = "batch"
group "g" {
  network { mode = "host" } # the file is run again, and must not change with the cluster's default
  task "main" {
    [[.Container]]
    [[template "task" .]]
    env { ROLE = "once" }
  }
}`}
}

// cartJob is a service in the second namespace with a dependency, a sidecar, and prestart and poststop tasks.
func cartJob() *job {
	return &job{namespace: secondNamespace, id: "cart", kind: service, counts: []int{2, 3},
		sidecars: []string{"sidecar"}, host: "cart.example.com", file: `
depends_on {
  job       = "schema"
  condition = "completed"
}
group "g" {
  [[template "service" .]]
  task "prepare" {
    lifecycle { hook = "prestart" }
    [[.Native]]
    [[template "task" .]]
    env { ROLE = "once" }
  }
  task "sidecar" {
    lifecycle {
      hook    = "prestart"
      sidecar = true
    }
    [[.Container]]
    [[template "task" .]]
    env { ROLE = "sidecar" }
  }
  task "main" {
    [[.Container]]
    [[template "task" .]]
    [[template "secret"]]
    env {
      [[template "server" .]]
      PREPARED = "yes"
    }
    template {
      destination = "local/flags.live"
      data        = "{{ range nomadVarList \"flags@default\" }}{{ .Path }} {{ end }}"
      change_mode = "noop"
    }
  }
  task "clean-up" {
    lifecycle { hook = "poststop" }
    [[.Native]]
    [[template "task" .]]
    [[template "secret"]]
    env { ROLE = "once" }
  }
}`,
		wantValues: func(m *model, _ *view) map[string]string {
			return map[string]string{"SECRET": m.variables[secondNamespace][secretPath], "flags.live": m.flags()}
		}}
}

// flags returns the paths of the variables below flagPrefix.
func (m *model) flags() string {
	paths := slices.Collect(maps.Keys(m.variables[api.DefaultNamespace]))
	return strings.Join(slices.DeleteFunc(paths, func(p string) bool { return !strings.HasPrefix(p, flagPrefix) }), " ")
}

// job returns the job with the given ID.
func (m *model) job(id string) *job {
	i := slices.IndexFunc(m.jobs, func(j *job) bool { return j.id == id })
	if i < 0 {
		panic(fmt.Sprintf("the model has no job %q", id))
	}
	return m.jobs[i]
}
