package compose

import (
	"strings"
	"testing"
)

const testKey = "-----BEGIN EC PRIVATE KEY-----\nsesame\n"

func TestPrivateKeysAreStored(t *testing.T) {
	r, task := appliedTask(t, map[string]string{
		"certs/key": testKey, "certs/notes": "plain", "cert": "-----BEGIN CERTIFICATE-----",
		"wg0.conf": "PrivateKey = " + strings.Repeat("sesame", 7) + "a=",
		"large":    testKey + strings.Repeat("a", 70_000),
		"compose.yml": shopWeb + "    volumes: [./certs:/certs:ro, ./cert:/cert:ro, ./large:/large:ro]\n" +
			"    configs: [wg]\nconfigs: {wg: {file: wg0.conf}}",
	})

	if len(r.Values) != 2 || len(task.VolumeMounts) != 1 {
		t.Errorf("got %v and %+v, want two keys, and a volume for the large file", r.Values, task.VolumeMounts)
	}
}

func TestCheckoutDoesNotReplaceCertificateStore(t *testing.T) {
	for _, mounts := range []string{
		"./conf/acme.json:/acme.json", "./conf:/etc/traefik", "./conf:/data, ./conf/acme.json:/acme.json:ro",
	} {
		job := func(content string) string {
			r, _ := appliedTask(t, map[string]string{
				"conf/acme.json": content, "conf/traefik.yml": "a",
				"compose.yml": shopWeb + "    volumes: [" + mounts + "]",
			})
			if len(r.Values) > 0 || len(r.Fills) != 1 || r.Fills[0].InJob {
				t.Errorf("%s: got %v and %+v, want only a copy", mounts, r.Values, r.Fills)
			}
			return string(r.Job)
		}

		if empty, live := job(""), job(`{"Account": "sesame"}`); empty != live {
			t.Errorf("%s: the jobs differ:\n%s\n%s", mounts, empty, live)
		}
	}
}
