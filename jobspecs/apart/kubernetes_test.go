package apart

import (
	"maps"
	"testing"
)

const manifests = `apiVersion: v1
kind: Secret
metadata: {name: login}
stringData: {password: sesame}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "0 3 * * *"
  timeZone: Europe/Berlin
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          shareProcessNamespace: true
          containers: [{name: main, image: "app:1", envFrom: [{secretRef: {name: login}}]}]
`

// TestConvertManifests checks that the child process returns the positions of errors, and no value of a Secret.
func TestConvertManifests(t *testing.T) {
	r := ManifestRequest{Source: manifests, Namespace: "shop"}
	c, err := ConvertManifests(t.Context(), r)
	if err != nil || c.Result != nil || len(c.Errors) != 1 || c.Errors[0].Line != 17 {
		t.Fatalf("got %+v, %v; want an error in line 17", c, err)
	}

	r.Skip = []string{"shareProcessNamespace"}
	c, err = ConvertManifests(t.Context(), r)
	if err != nil || c.Result == nil {
		t.Fatalf("%+v, %v", c, err)
	}
	if jobs := c.Result.Jobs; len(jobs) != 1 || jobs[0].Namespace != "shop" || jobs[0].Name != "report" {
		t.Errorf("got jobs %s", jobs)
	}
	if got, want := c.Result.Variables[0].Items, (map[string]string{"password": ""}); !maps.Equal(got, want) {
		t.Errorf("got items %q, want %q", got, want)
	}
}
