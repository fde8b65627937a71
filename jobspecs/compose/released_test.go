package compose

import "testing"

// Version 0.6.0 accepts these sizes, which later versions of the Compose library refuse.
func TestSizesOfReleasedVersionsAreAccepted(t *testing.T) {
	for _, line := range []string{"mem_limit: -1", "shm_size: -1", `mem_limit: "536870912.5"`} {
		text := "name: shop\nservices:\n  web:\n    image: nginx\n    " + line + "\n"
		in := Input{Files: []Source{{Name: "c.yml", Text: []byte(text)}}, Dir: t.TempDir(), JobDir: "."}
		if _, err := Convert(t.Context(), in); err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}
