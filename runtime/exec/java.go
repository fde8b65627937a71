package exec

import (
	"os"
	"path/filepath"
	"regexp"
)

// javaVersion matches the version in the release file of a Java installation.
var javaVersion = regexp.MustCompile(`(?m)^JAVA_VERSION="([^"\n]{1,64})"`)

// javaAttributes returns the node attributes for the first java command in a PATH, or nil if there is none. The version
// comes from the installation's release file, because starting a JVM for each fingerprint would be expensive.
func javaAttributes(path string) map[string]string {
	for _, dir := range filepath.SplitList(path) {
		program, err := filepath.EvalSymlinks(filepath.Join(dir, "java"))
		if err != nil {
			continue
		}
		attributes := map[string]string{"driver.java": "1"}
		for _, name := range []string{"../../release", "../../../release"} { // Java 8 has its command in jre/bin
			text, _ := os.ReadFile(filepath.Join(program, name)) // without the file, the version is unknown
			if m := javaVersion.FindSubmatch(text); m != nil {
				attributes["driver.java.version"] = string(m[1])
				break
			}
		}
		return attributes
	}
	return nil
}
