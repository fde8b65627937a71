package main

import (
	"strings"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/config"
	"github.com/drover-io/drover/internal/testing/tier"
)

// newReleaseCluster returns a cluster that can run the image app:1 in simulated containers.
func newReleaseCluster(t *testing.T) *storyCluster {
	h := newStoryCluster(t, func(c *config.Config) { c.Drivers.Enabled = []string{"containerd"} }).ready()
	h.pipe("name: app:1", "image import -", 0, "Imported")
	return h.asDeveloper()
}

func TestApplyWaitsForVerdictOnRelease(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	for name, volumes := range map[string]string{"without data": "[]", "with data": "[data:/data]"} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				h := newReleaseCluster(t)
				h.file("compose.yml", "{name: shop, volumes: {data: {}}, services: {web: {image: app:1, "+
					"restart: always, volumes: "+volumes+", x-drover: {}, "+
					"healthcheck: {test: [CMD, exit, '1'], start_period: 6m}}}}")

				h.pipe("", "apply --wait --timeout 1m -f $TMP/compose.yml", 1, "Timed out")
				h.pipe("", "apply --wait -f $TMP/compose.yml", 1, "Version 0 failed")
			})
		})
	}
}

func TestFailedReleaseSuggestsRevert(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		const project = "{name: shop, volumes: {data: {}}, services: {web: {image: app:1, " +
			"restart: always, volumes: [data:/data], x-drover: {}"
		h.file("compose.yml", project+"}}}")
		h.pipe("", "apply --wait -f $TMP/compose.yml", 0, "")

		h.file("compose.yml", project+", healthcheck: {test: [CMD, exit, '1']}}}}")
		h.pipe("", "apply --wait -f $TMP/compose.yml", 1, "run: drover stack revert --data shop\n")
	})
}

func TestStopListsScheduledRuns(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.file("compose.yml", "{name: shop, services: {report: {image: app:1, x-drover: {schedule: '@daily'}}}}")
		h.pipe("", "apply --wait -f $TMP/compose.yml", 0, "")
		h.pipe("", "job periodic force --detach shop-report", 0, "")

		h.pipe("", "job stop shop", 0, "drover job stop shop-report/")
		h.pipe("", "job delete shop", 0, "drover job stop shop-report/")
	})
}

func TestPlanRefusesChangeOfScheduledJob(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a project")
	inVirtualTime(t, func(t *testing.T) {
		h := newReleaseCluster(t)
		h.file("compose.yml", "{name: shop, services: {report: {image: app:1, x-drover: {schedule: '@daily'}}}}")
		h.pipe("", "apply --wait -f $TMP/compose.yml", 0, "")

		printed := h.must("job", "inspect", "shop-report")
		h.pipe(printed, "job plan -", 0, "")
		h.pipe(strings.Replace(printed, "@daily", "@hourly", 1), "job plan -", 255, `scheduled group of job "shop"`)
	})
}

// The first apply by a ci token creates a version of a job with a volume, even if its file is unchanged.
func TestRevertSkipsUnchangedApplyOfCI(t *testing.T) {
	tier.Slow(t, "starts an agent and applies a job three times")
	inVirtualTime(t, func(t *testing.T) {
		h := newStoryCluster(t, func(c *config.Config) { c.Drivers.Enabled = []string{"containerd"} }).ready()
		h.pipe("name: app:1", "image import -", 0, "Imported")
		ci, err := h.api.CreateACLToken(t.Context(), &api.ACLTokenRequest{Name: "ci", Policies: []string{"ci"}})
		if err != nil {
			t.Fatal(err)
		}

		file := h.must("deploy", "app:1", "--volume", "/data", "--volume-size", "64MiB", "--env", "THEME=light",
			"--print")
		const apply = "apply --wait --stack shop -f $TMP/app.hcl"
		for _, theme := range []string{"light", "dark"} {
			h.file("app.hcl", strings.Replace(file, "light", theme, 1))
			h.pipe("", apply, 0, "")
		}
		admin := h.token
		h.token = ci.SecretID
		h.pipe("", apply, 0, "Updated")

		h.token = admin
		h.pipe("", "stack revert shop --yes", 0, "to version 0")
		h.pipe("", "job inspect app", 0, "light")
	})
}
