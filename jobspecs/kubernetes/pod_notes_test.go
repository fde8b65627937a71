package kubernetes

import (
	"strings"
	"testing"
)

func TestNotesAboutPods(t *testing.T) {
	mounting := func(volume, security string) docs {
		return docs("").app("a", "a", "volumes: [{name: v, "+volume+"}]", "securityContext: {"+security+"}").
			with("volumeMounts: []", "volumeMounts: [{name: v, mountPath: /v}]")
	}
	key := mounting("secret: {secretName: s, defaultMode: 0440}", "runAsUser: 5, runAsGroup: 5")
	claim := mounting("persistentVolumeClaim: {claimName: c}", "fsGroup: 5").add("v1", "PersistentVolumeClaim", "c",
		"spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}")
	local := claim.with("accessModes", "volumeName: l, accessModes").add("v1", "PersistentVolume", "l",
		"spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, local: {path: /l}}")
	cron := docs("").add("batch/v1", "CronJob", "a", "spec: {schedule: '0 0 * * 03', jobTemplate: {spec: {template: "+
		"{spec: {restartPolicy: Never, containers: [{name: a, image: i}, {name: b, image: i}]}}}}}")

	for note, c := range map[string]struct {
		input         docs
		cause, remedy string
	}{
		"may be unable to read": {key, "runAsGroup", "fsGroup"},
		"belongs to root":       {key, "0440", "0444"},
		"..data":                {key, "mountPath: /v", "mountPath: /v, subPath: k"},
		"setuid":                {claim, "fsGroup", "runAsUser"},
		"a local volume":        {local, "local:", "hostPath:"},
		"cannot be started":     {cron, "Never", "OnFailure"},
		`becomes "0 0 * * 3"`:   {cron, "03", "3"},
		"does not resolve":      {key.config("c", "a: kubernetes.default.svc"), "kubernetes.", "db."},
	} {
		for input, want := range map[docs]bool{c.input: true, c.input.with(c.cause, c.remedy): false} {
			if got := output(mustConvert(t, string(input)), nil); strings.Contains(got, note) != want {
				t.Errorf("want the note %q: %t\n%s", note, want, got)
			}
		}
	}
}

func TestApplyAnnouncesTheRulesOfPods(t *testing.T) {
	app := docs("").app("a", "a")
	for input, want := range map[docs]string{app: "next changes", app.with("image: i", "image: j"): "new pods"} {
		a := input.over(t, app, false)
		a.Stored[0].TaskGroups[0].Pod = nil
		wantVerdict(t, a, want)
	}
}

func TestFixedCountIsNoAutoscaler(t *testing.T) {
	db := docs("").app("db", "db").service("one", "x").with("Deployment", "StatefulSet").
		with("app: x", podNameLabel+": db-0").with("ClusterIP", "NodePort").with("port: 80", "port: 81, protocol: UDP")
	a := db.over(t, db, false)
	wantVerdict(t, a, "")

	for _, count := range []int{3, 0} {
		scaled := &a.Stored[0].TaskGroups[0]
		scaled.Count, scaled.Scaling = count, nil
		a.Attach(a.Jobs[0])
		a.Jobs[0].InheritCount(a.Stored[0])
		g := a.Jobs[0].TaskGroups[0]
		if a.Jobs[0].ValidateScaled(a.Stored[0]) == nil {
			t.Errorf("%d pods become %d, with the bounds %+v", count, g.Count, g.Scaling)
		}
	}
}
