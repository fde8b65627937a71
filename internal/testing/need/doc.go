// Package need checks the prerequisites of a test. A test that lacks one is skipped, but with CI=true it fails, so that
// CI does not lose tests unnoticed.
//
// Prerequisites are what CI provides: root, namespaces, and the programs that dist/deps.sh installs. A test of an
// optional kernel feature calls t.Skip instead.
package need
