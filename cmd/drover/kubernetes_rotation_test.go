package main

import (
	"fmt"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

// podWithKey is like the job for a Deployment that uses a key of kubeSecret, but needs no container.
const podWithKey = `job "web" {
  group "web" {
    pod {
      template_hash = "0123456789abcdef"
    }
    update {
      min_healthy_time = "0s"
    }
    task "main" {
      driver = "fake"
      secret "login" {
        path     = "secrets/login"
        optional = false
      }
      env {
        PASSWORD = "${secret.login.%s}"
      }
    }
  }
}`

func TestStackWithRotatedAndRenamedKey(t *testing.T) {
	tier.Slow(t, "waits for four deployments")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready().asDeveloper()

		const write, wait = "apply -f - --update-secrets", " --wait --timeout 30s"
		release := func(key string) {
			h.must("apply", "--stack", "shop", "--wait", "-f", h.file("web.hcl", fmt.Sprintf(podWithKey, key)))
		}

		h.pipe(kubeSecret("password: sesame"), write, 0, "")
		release("password")
		h.pipe(kubeSecret("password: sesame2"), write+wait, 0, "secrets/login changed")
		h.pipe("", "stack status shop", 0, `(live)  job "web": secrets/login changed`)

		h.pipe(kubeSecret("password: sesame3"), write, 0, "")
		h.pipe(kubeSecret("password: sesame2, renamed: sesame"), write+wait, 0, "") // no version follows

		release("renamed")
		h.pipe(kubeSecret("renamed: sesame"), write, 0, "")
		h.pipe("", "stack revert shop --timeout 15s", 1, "cannot start. The old allocations keep running")
	})
}
