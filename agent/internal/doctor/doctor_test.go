package doctor

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/sameredis"
	"github.com/peerhq/peer/cluster"
	"github.com/peerhq/peer/internal/testkit/seeds"
)

// FuzzReports feeds the doctor arbitrary reports from one member. The diagnosis must stay
// encodable, and its findings must concern only that member.
func FuzzReports(f *testing.F) {
	c, err := cluster.Start(cluster.Config{Name: "a", Bind: "127.0.0.1:0"})
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = c.Close() })
	dr := New(Config{Name: "a", Cluster: c})
	status, _ := json.Marshal(api.Status{Schema: api.SchemaStatus})
	f.Add(status, "2000-01-01T00:00:00.5Z")
	f.Add([]byte(`null`), "2000-01-01T00:00:00+24:00") // Go can parse this time but cannot marshal it
	f.Add([]byte(`{"schema":1}`), "dev")
	// Random bytes rarely form a valid report, so also embed text in well-formed reports.
	seeds.Add(f)
	f.Fuzz(func(t *testing.T, body []byte, text string) {
		quoted, _ := json.Marshal(text)
		made := func(fields string) []byte {
			return []byte(`{"schema":"` + api.SchemaStatus + `",` + strings.ReplaceAll(fields, "TEXT", string(quoted)) + `}`)
		}
		for _, report := range [][]byte{
			body, made(`"as_of":TEXT`),
			made(`"redis_mark":9,"warnings":[{"code":TEXT,"text":TEXT}],"locks":{"backend":{"kind":"redis","last_error":TEXT}}`),
		} {
			r := cluster.Reach{
				Member: cluster.Member{Name: "b", State: cluster.Alive}, Report: report,
				Asked: true, Answered: true, ToTCP: true, FromTCP: true, ToUDP: true, FromUDP: true, Long: true,
			}
			d := &diagnosis{}
			dr.compareRedis(d, []cluster.Reach{r}, sameredis.MarkRange{First: 5, Last: 6})
			d.Members = append(d.Members, dr.checkConnectivity(d, api.Status{}, r, clockOffset{}))
			if _, err := json.Marshal(d.Diagnosis); err != nil {
				t.Errorf("member report %q: json.Marshal of the diagnosis failed: %v", report, err)
			}
			for _, x := range d.Findings {
				if !slices.Equal(x.About, []string{"b"}) {
					t.Errorf(`member report %q produced the finding %+v, want About to list only member "b"`, report, x)
				}
			}
		}
	})
}
