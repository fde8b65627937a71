package main

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/internal/testing/tier"
)

func TestStackWithRotatedAndRenamedKey(t *testing.T) {
	tier.Slow(t, "waits for four deployments")
	t.Parallel()
	h := newStoryCluster(t).ready()

	const apply = "apply -f - --update-secrets --wait --timeout 30s"
	web := kubeSecret("password: sesame") + kubeConfigMap("a") + kubeWorkload("Deployment", "web")
	h.pipe(web, apply+" --stack shop", 0, "")
	h.pipe(kubeSecret("password: sesame2"), apply, 0, "secrets/login changed")
	h.pipe("", "stack status shop", 0, "unchanged, with new values")

	h.pipe(kubeSecret("password: sesame3"), "apply -f - --update-secrets", 0, "")
	h.pipe(kubeSecret("password: sesame2"), apply, 0, "") // needs no version to wait for

	h.pipe(strings.ReplaceAll(web, "password", "renamed"), apply+" --stack shop", 0, "")
	h.pipe("", "stack revert shop --timeout 30s", 1, "cannot start. The old allocations keep running")
}
