package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/testing/tier"
)

// wantSecrets checks the distinct values in the variables that a version of the job shop reads.
func (h *storyCluster) wantSecrets(version uint64, want string) {
	h.t.Helper()
	history, _, err := h.api.JobVersions(h.t.Context(), "shop", api.QueryOptions{})
	if err != nil {
		h.t.Fatal(err)
	}

	var values []string
	paths := regexp.MustCompile(`(nomad/jobs|compose)/shop/[\w/-]+`)
	for _, j := range history.Versions {
		if j.Version != version {
			continue
		}
		for _, path := range paths.FindAllString(fmt.Sprint(j.TaskGroups), -1) {
			v, _, err := h.api.Variable(h.t.Context(), path, nil, api.QueryOptions{})
			if err != nil {
				h.t.Fatal(err)
			}
			for _, value := range v.Items {
				values = append(values, value)
			}
		}
	}
	slices.Sort(values)
	if got := strings.Join(slices.Compact(values), " "); got != want {
		h.t.Errorf("version %d gets %q, want %q", version, got, want)
	}
}

func TestSecretsArePartOfARelease(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t).ready()
		apply := "apply -f $TMP/compose.yml " + h.secretFor("--policy", "ci")
		h.file("compose.yml", "name: shop\nservices:\n  web: {image: "+kubeImage+", x-drover: {}, secrets: [key], "+
			"configs: [conf],\n    environment: {URL: 'db://u:${PW}@db', PGPASSWORD: $OTHER}}\n"+
			"secrets: {key: {file: key}}\nconfigs: {conf: {content: 'token $TOKEN'}}")
		write := func(n string) {
			h.file(".env", "PW=pw"+n+"\nOTHER=other"+n+"\nTOKEN=token"+n)
			h.file("key", "key"+n)
		}

		write("1")
		if x := h.pipe("", apply, 0, ""); strings.Contains(x.all(), "visible in the job") {
			t.Errorf("a stored password is said to be visible:\n%s", x.all())
		}
		h.pipe("", apply, 0, "unchanged")

		write("2")
		h.pipe("", apply+" --dry-run", 0, "passwords of web would be stored as a secret: PGPASSWORD, PW, TOKEN changed")
		h.pipe("", apply, 0, "The file key of web was stored")
		h.wantSecrets(0, "key1 other1 pw1 token1")
		h.wantSecrets(1, "key2 other2 pw2 token2")

		h.file(".env", "PW=pw2\nOTHER=other2")
		h.pipe("", apply, 0, "Kept from the previous release: TOKEN.")

		h.pipe("", "stack revert shop --to 0 --detach", 0, "PGPASSWORD, PW, TOKEN changed")
		h.wantSecrets(2, "key1 other1 pw1 token1")

		h.asDeveloper()
		h.pipe("", "stack delete shop --yes", 0, "")
		if left, _, err := h.api.Variables(t.Context(), api.QueryOptions{}); err != nil || len(left) > 0 {
			t.Errorf("got the variables %+v (%v), want none", left, err)
		}
	})
}
