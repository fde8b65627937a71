package main

import "testing"

func TestPipelineMisconfiguration(t *testing.T) {
	withRemote(t, func(_ *testing.T, r *remote) {
		secret := r.admin.env["DROVER_TOKEN"]
		ci := r.laptop("DROVER_ADDR", "https://10.0.0.1:4646", "DROVER_CACERT", r.caFile)
		ci.expect("job status", 1, "set DROVER_TOKEN")
		for _, token := range []string{secret + "\n", " " + secret + "\r\n"} {
			ci.env["DROVER_TOKEN"] = token
			ci.must("job status")
		}
		ci.expect("job status --address 10.0.0.1", 1, "has no port", "try https://10.0.0.1:4646")
		ci.env["DROVER_TOKEN"] = "Name = ci\nSecret ID = " + secret
		ci.expect("job status", 1, "the token contains a line break")
	})
}
