package e2e

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func guestbookServesEveryRequest(t *testing.T, a *kubeApp) {
	const url = "http://guestbook.example.com/"
	a.apply("-f", "../examples/kubernetes", "--wait")
	a.wantStatus(url, http.StatusOK)

	replicas, want := map[string]bool{}, ""
	for i := 0; i < 30 || len(replicas) < 3 && i < 300; i++ {
		entry := fmt.Sprint("entry ", i)
		want += "- " + entry + "\n"

		status, page, err := postToIngress(t.Context(), a.via, url, entry)
		replica, got, _ := strings.Cut(page, "\n")
		if status != http.StatusOK || got != want {
			t.Fatalf("request %d: status %d, %v\n%s", i, status, err, page)
		}
		replicas[replica] = true
	}

	if len(replicas) != 3 {
		t.Errorf("want responses from three replicas, got %v", replicas)
	}
}

func probesGateTrafficAndRestart(t *testing.T, a *kubeApp) {
	const bothPorts = "version app:80 app:9102"
	a.apply(a.manifest("probes"))
	pod := a.pod("app", 0)

	// The startup probe holds back traffic and the liveness probe, which would create a file.
	a.wantShell(pod, "test $(wc -l </work/startup) -ge 3 && ls /work", "starts startup")
	a.wantShell(pod, bothPorts, "closed closed")
	a.shell(pod, "touch /work/started")
	a.wantShell(pod, bothPorts, "1 metrics")

	// Exit code 1 also closes the port of the other container, and restarts nothing.
	a.shell(pod, "touch /work/unready")
	a.wantShell(pod, bothPorts, "closed closed")
	a.shell(pod, "rm /work/unready")
	a.wantShell(pod, bothPorts+"; cat /work/starts", "1 metrics start")

	// The liveness probe does not wait for the rest of the hour that the startup probe allows.
	_, _ = a.try(t.Context(), shellIn(pod, "touch /work/dead")...) // the restart may kill the command
	a.wantShell(pod, "cat /work/starts", "start start")
	a.wantShell(pod, bothPorts, "1 metrics")
}

func containersStartAndStopInOrder(_ *testing.T, a *kubeApp) {
	a.apply(a.manifest("lifecycle"), "--wait")
	pod := a.pod("app", 0)
	a.wantShell(pod, "cat /work/order", "first second third main")

	a.drover("job", "stop", "app")
	a.want("preStop reaches the container and the sidecar", "2 true", func(ctx context.Context) (string, error) {
		log, err := a.try(ctx, "alloc", "logs", "--task", "main", pod.ID)
		beforeSignal, _, stopped := strings.Cut(log, "asked to stop")
		return fmt.Sprint(strings.Count(beforeSignal, `"Version"`), stopped), err
	})
}

func usersShareClaim(t *testing.T, a *kubeApp) {
	needPool(t)
	user := func(uid, subPath string) string { return a.manifest("claim-user", "UID", uid, "SUBPATH", subPath) }
	files := []string{a.manifest("claim"), user("1001", "up/loads"), user("1002", "up/loads")}
	a.apply(files...)

	first, second := a.pod("user-1001", 0), a.pod("user-1002", 0)
	a.shell(first, "touch /all/a /part/a")
	a.shell(second, "touch /all/b /part/b")
	a.wantShell(first, "cd /all; stat -c %u:%g a b up/loads/a up/loads/b", "1001:3000 1002:3000 1001:3000 1002:3000")

	// A link in the volume must not lead a subPath to a directory of the node.
	outside := filepath.Join(a.via.Dir, "outside")
	must(t, os.Mkdir(outside, 0o755))
	a.shell(first, "ln -s "+outside+" /all/link")
	a.apply(append(files, user("1003", "link/new"))...)
	a.want("the subPath is refused", "true", func(ctx context.Context) (string, error) {
		allocs, _, err := a.via.API.JobAllocations(ctx, "user-1003", a.query())
		if len(allocs) == 0 {
			return "", err
		}
		isReported := strings.Contains(events(allocs[0]), "link/new")
		return fmt.Sprint(isReported && countEvents(allocs[0], "Started") == 0), nil
	})

	if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 {
		t.Errorf("the node's directory has %v, %v", entries, err)
	}
}

func bytesArriveUnchanged(t *testing.T, a *kubeApp) {
	const text = "  {{ .x }} [[ y ]] ${HOSTNAME} ${NOMAD_ALLOC_ID} ${node.unique.name} ${A:-b} %{z}\r\n" +
		"EOF\nEOT\n\t\\n \"'`# \u00e9 "
	const denormal = "e\u0301 a\u0316\u0301 \u212b \u1112\u1161\u11ab $\u0301 ${U+0041}" + text
	var binary []byte
	for b := range 256 {
		binary = append(binary, byte(b))
	}
	a.apply(a.manifest("bytes", "TEXT", strconv.Quote(text), "BINARY", base64.StdEncoding.EncodeToString(binary),
		"UNICODE", strconv.Quote(denormal)))
	pod := a.pod("app", 0)

	for path, want := range map[string]string{
		"/config/text": text, "/config/binary": string(binary), "/config/empty": "", "/etc/text": text,
		"/secrets/text": text, "/secrets/binary": string(binary), "/secrets/empty": "", "/etc/binary": string(binary),
		"/config/accent": "e\u0301", // HCL would normalize it
	} {
		if got := a.shell(pod, "cat "+path); got != want {
			t.Errorf("%s contains %+q, want %+q", path, got, want)
		}
	}

	process := taskProcess(t, a.via, pod.ID)
	if got := process.Getenv("DENORMAL"); got != denormal {
		t.Errorf("DENORMAL is %+q, want %+q", got, denormal)
	}
	want := []string{"hello", text, "", text, text, "$(PLAIN)", "$(UNDEFINED)", "$" + text, denormal}
	if !slices.Equal(process.Args, want) {
		t.Errorf("the arguments are %+q, want %+q", process.Args, want)
	}
	for _, name := range []string{"PLAIN", "FROM_CONFIG", "FROM_SECRET"} {
		if got := process.Getenv(name); got != text {
			t.Errorf("%s is %+q, want %+q", name, got, text)
		}
	}
}

func stackChangesOnlyWhatDiffers(t *testing.T, a *kubeApp) {
	const settings = "echo $color $(cat /settings/color) $password"
	apply := func(color, password string, flags ...string) string {
		return a.apply(append(flags, a.manifest("stack", "COLOR", color, "PASSWORD", password), "--wait")...)
	}
	revision := func(id string) string {
		job, _, err := a.via.API.Job(t.Context(), id, a.query())
		must(t, err)
		return fmt.Sprintf("version %d at index %d", job.Version, job.JobModifyIndex)
	}

	out := apply("red", "sesame-1")
	a.want("the Job", "dead", func(ctx context.Context) (string, error) {
		job, _, err := a.via.API.Job(ctx, "migrate", a.query())
		if err != nil {
			return "", err
		}
		return job.Status, nil
	})
	pod, app, migrate := a.pod("app", 0), revision("app"), revision("migrate")
	ran, _, err := a.via.API.JobAllocations(t.Context(), "migrate", a.query())
	must(t, err)

	// A chart generates another password each time that it is rendered.
	a.drover("system", "gc")
	out += apply("red", "sesame-2", "--keep-secrets") + a.drover("job", "inspect", "app")
	if got := revision("app"); got != app || a.pod("app", 0).ID != pod.ID {
		t.Errorf("the second apply has replaced the pod, or %s with %s", app, got)
	}
	if strings.Contains(out, "sesame") {
		t.Errorf("the output or the job contains the password:\n%s", out)
	}

	apply("blue", "sesame-3", "--keep-secrets")
	a.wantShell(a.pod("app", 0), settings, "blue blue sesame-1")
	a.drover("stack", "revert", a.namespace)
	a.wantShell(a.pod("app", 0), settings, "red red sesame-1")
	apply("green", "sesame-4", "--update-secrets")
	a.wantShell(a.pod("app", 0), settings, "green green sesame-4")

	runs, _, err := a.via.API.JobAllocations(t.Context(), "migrate", a.query())
	must(t, err)
	ranOnce := len(ran) == 1 && len(runs) == 1 && runs[0].ID == ran[0].ID
	if got := revision("migrate"); got != migrate || !ranOnce {
		t.Errorf("the Job has %s and %d allocations, want %s and its first one", got, len(runs), migrate)
	}
}
