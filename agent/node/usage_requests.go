package node

import (
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/ingress/proxy"
	"github.com/drover-io/drover/metrics/usage"
)

// requestSeries names the series of a service's ingress requests. It cannot collide with that of a task.
func requestSeries(namespace, service string) string { return "requests:" + namespace + "/" + service }

// rateScale converts rates to the integers that the history stores.
const rateScale = 1e6

// encodeRates puts request rates into the columns of the history, which stores and averages them like any usage.
func encodeRates(p api.RequestPoint) usage.Use {
	return usage.Use{
		NetIn: uint64(p.Rate * rateScale), NetOut: uint64(p.Errors * rateScale), CPU: uint64(p.Waited * rateScale),
	}
}

func decodeRates(at int64, u usage.Use) api.RequestPoint {
	return api.RequestPoint{
		Time: at, Rate: float64(u.NetIn) / rateScale, Errors: float64(u.NetOut) / rateScale,
		Waited: float64(u.CPU) / rateScale,
	}
}

// requestMeter turns the counters of the ingress into rates.
type requestMeter struct {
	at   time.Time
	last map[string]proxy.Count // by series
}

// rates returns the rates since the previous reading, by series. The first reading has none, because the ingress may
// have been counting since before the agent started.
func (m *requestMeter) rates(counts []proxy.Count, at time.Time) map[string]usage.Use {
	previous := *m
	m.at, m.last = at, map[string]proxy.Count{}
	for _, c := range counts {
		m.last[requestSeries(c.Namespace, c.Service)] = c
	}
	if previous.at.IsZero() || !at.After(previous.at) {
		return nil
	}

	const serverErrors = 4 // index in Codes
	seconds := at.Sub(previous.at).Seconds()
	uses := map[string]usage.Use{}
	for name, to := range m.last {
		from := previous.last[name]
		restarted := responses(to) < responses(from) || to.Codes[serverErrors] < from.Codes[serverErrors] ||
			to.Seconds < from.Seconds
		if restarted {
			from = proxy.Count{}
		}
		uses[name] = encodeRates(api.RequestPoint{
			Rate:   float64(responses(to)-responses(from)) / seconds,
			Errors: float64(to.Codes[serverErrors]-from.Codes[serverErrors]) / seconds,
			Waited: (to.Seconds - from.Seconds) / seconds,
		})
	}
	return uses
}

func responses(c proxy.Count) (total uint64) {
	for _, n := range c.Codes {
		total += n
	}
	return total
}
