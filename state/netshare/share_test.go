package netshare

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func describe(s Share, err error) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s %s %s %q", s.Type, s.Source(), s.Options, []string{s.Login.Domain, s.Login.Username,
		s.Login.Password})
}

func TestParse(t *testing.T) {
	for _, c := range []struct{ kind, source, options, want string }{
		{NFS, "10.0.0.5:/media", "", "nfs 10.0.0.5:/media []"},
		{NFS, "[fd00::5]:/a b", "rw,vers=4.1, _netdev,x-systemd.automount,ro", "nfs [fd00::5]:/a b [vers=4.1 ro]"},
		{NFS, "nas:/", "", "nfs nas:/ []"},
		{SMB, `\\nas\docs\2026\`, "uid=1000,user=ann", `smb //nas/docs/2026 [uid=1000] ["" "ann" ""]`},
		{SMB, "smb://nas/docs", "", "smb //nas/docs []"},
		{"ceph", "nas:/a", "", "type must be nfs or smb"},
		{NFS, "", "", "source: must be HOST:/PATH"},
		{NFS, ":/media", "", "source: must be HOST:/PATH"},
		{NFS, "nfs://nas/media", "", "source: must be HOST:/PATH"},
		{NFS, "nas:/a\nb", "", "source: must be HOST:/PATH"},
		{NFS, "nas:2049:/a", "", "use the option port"},
		{NFS, "nas,suid:/a", "", "not a host name"},
		{NFS, "nas:/" + strings.Repeat("a", 2000), "", "at most 1024 bytes"},
		{SMB, "//nas", "", "source: must be //HOST/SHARE"},
		{NFS, "nas:/a", "suid", "always mounted with nosuid"},
		{NFS, "nas:/a", "bind", `"bind" is not a supported NFS option`},
		{NFS, "nas:/a", "nconect=4", `did you mean "nconnect"`},
		{NFS, "nas:/a", "vers", "vers needs a value"},
		{NFS, "nas:/a", "hard=1", "hard does not take a value"},
		{NFS, "nas:/a", "port=70000", "port must be a number below 65536"},
		{NFS, "nas:/a", "addr=10.0.0.6", "put the address in the source"},
		{NFS, "nas:/a", "username=ann", "NFS does not use a username"},
		{SMB, "//nas/a", "uid=ann", "uid must be a number"},
		{SMB, "//nas/a", "credentials=/etc/shadow", "names a file on the node"},
		{SMB, "//nas/a", "password=x", "in a variable"},
		{SMB, "//nas/a", "user=ann%x", "in a variable"},
	} {
		if got := describe(Parse(c.kind, c.source, []string{c.options})); !strings.Contains(got, c.want) {
			t.Errorf("%s %.40q %q: got %s, want %s", c.kind, c.source, c.options, got, c.want)
		}
	}
}

func TestParseDocker(t *testing.T) {
	for _, c := range []struct{ kind, device, o, want string }{
		{"nfs", ":/media", "addr=10.0.0.5,rw,nolock", "nfs 10.0.0.5:/media [nolock]"},
		{"nfs4", "nas:/media", "", "nfs nas:/media [vers=4]"},
		{"nfs", ":/media", "addr=fd00::5", "nfs [fd00::5]:/media []"},
		{"cifs", "//nas/docs", "username=ann,password=a,,b,,,dom=corp,vers=3.0",
			`smb //nas/docs [vers=3.0] ["corp" "ann" "a,b,"]`},
		{"nfs", ":/media", "", "device: must be HOST:/PATH"},
		{"ext4", "/dev/sda1", "", "use nfs, nfs4 or cifs"},
	} {
		if got := describe(ParseDocker(c.kind, c.device, c.o)); !strings.Contains(got, c.want) {
			t.Errorf("%s %q %q: got %s, want %s", c.kind, c.device, c.o, got, c.want)
		}
	}
}

func TestPasswordsAreNotShown(t *testing.T) {
	for _, c := range [][2]string{
		{"//nas/a", "password=hunter2"}, {"//nas/a", "password=x,hunter2"}, {"//nas/a", "passwd=hunter2"},
		{"//nas/a", "user=ann%hunter2,bad"}, {"//nas/a", "pass=hunter2\n"}, {"//ann:hunter2@nas/a", ""},
		{"smb://ann:hunter2@nas", ""}, {"nas", "password=hunter2"},
	} {
		s, err := ParseDocker("cifs", c[0], c[1])
		_, volumeErr := Parse(SMB, c[0], []string{c[1]})
		stored, _ := json.Marshal(s)
		if got := fmt.Sprintf("%v %+v %s %v %v", s, s.Login, stored, err, volumeErr); strings.Contains(got, "hunter2") {
			t.Errorf("%q: %s", c, got)
		}
	}
}

// FuzzParseDocker checks that an accepted option cannot carry another one into the list that the kernel parses.
func FuzzParseDocker(f *testing.F) {
	f.Add("cifs", "//nas/docs", "username=ann,password=a,,b,vers=3.0")
	f.Add("nfs", ":/media", "addr=10.0.0.5,rw")
	f.Fuzz(func(t *testing.T, kind, device, o string) {
		s, err := ParseDocker(kind, device, o)
		if err != nil {
			return
		}
		words := append(slices.Clone(s.Options), s.Server, s.Login.Username, s.Login.Domain)
		if slices.ContainsFunc(words, func(w string) bool { return strings.ContainsAny(w, ",\x00") }) {
			t.Errorf("accepted %q", words)
		}
	})
}
