package cause

import "testing"

func TestTextIsReadOnlyWithoutCode(t *testing.T) {
	ofVersion := func(c Code, text string) Code { return OfVersion(c, text, 4) }
	ofOrder := func(c Code, text string) Code { return OfFailedOrder(c, text, "a.test") }
	for _, c := range []struct {
		of   func(Code, string) Code
		text string
		want Code
	}{
		{ofVersion, "version 3 failed, version 1 was restored", AutoReverted},
		{ofVersion, "version 2 failed, version 1 was restored", ""},
		{OfRestart, "the node is shutting down", NodeShutdown},
		{OfSkippedOrder, "the namespace has used its share of the certificates", OverLimit},
		{ofOrder, "validate that http://a.test reaches this cluster: timeout", HTTPChallenge},
		{OfProbe, "no packet arrived", NoResponse},
		{OfProbe, "it accepts connections, but its agent does not respond", AgentUnresponsive},
	} {
		if got := c.of("", c.text); got != c.want {
			t.Errorf("%q without a code = %q, want %q", c.text, got, c.want)
		}
		if got := c.of(Other, c.text); got != Other {
			t.Errorf("%q overrides its code with %q", c.text, got)
		}
	}
}
