package edge

import "testing"

func TestResolvConf(t *testing.T) {
	const ours = "nameserver 169.254.53.53\nsearch prod.drover.internal short-names.drover.internal"
	for node, want := range map[string]string{
		"": ours + "\n",
		"# by hand\nnameserver 10.0.0.2\nnameserver 10.0.0.3\n":            ours + "\n",
		"nameserver 127.0.0.53\noptions edns0 trust-ad\nsearch .\n":        ours + "\noptions edns0 trust-ad\n",
		"domain old.example\nsearch a.example\noptions ndots:3":            ours + " a.example\noptions ndots:3\n",
		"search drover.internal a.example\r\nnameserver 169.254.53.53\r\n": ours + " a.example\n",
		"options rotate\noptions timeout:1\nsearch\nsortlist 10.0.0.0\n":   ours + "\noptions rotate timeout:1\n",
	} {
		if got := ResolvConf(node, "prod"); got != want {
			t.Errorf("from %q:\n got %q\nwant %q", node, got, want)
		}
	}
}
