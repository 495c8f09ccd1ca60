package output

import "testing"

func TestFitDropsMinorColumnsBeforeItShortensNames(t *testing.T) {
	var table Table
	table.SetHeader("NODE", "ADDR", "HEALTH", "TAGS")
	table.Add(Plain, "ip-172-31-22-101.eu-central-1.compute.internal *", "172.31.22.101:80", "critical (HTTP 500)", "v1")
	for width, want := range map[int]string{
		100: "ip-172-31-22-101.eu-central-1.compute.internal *  172.31.22.101:80  critical (HTTP 500)  v1",
		90:  "ip-172-31-22-101.eu-central-1.compute.internal *  172.31.22.101:80  critical (HTTP 500)",
		70:  "ip-172-31-22-101.eu-central-1.compute.internal *  critical (HTTP 500)",
		50:  "ip-172-31-22-101.eu-centra… *  critical (HTTP 500)",
		30:  "ip-172…2-101 *  critical (HTT…",
	} {
		if got := table.Fit(width, Layout{Minor: []string{"TAGS", "ADDR"}, Names: []string{"NODE"}}).Lines()[1].Text; got != want {
			t.Errorf("at %d columns:\n got %s\nwant %s", width, got, want)
		}
	}
}

func TestShortenNameKeepsWhatTellsNamesApart(t *testing.T) {
	for name, want := range map[string]string{
		"host-a/4242":                          "host-a/4242",
		"web-1.eu-central-1.internal/finished": "web-1.eu-c…/finished",
		"payments-api-7d9f8c6b5-x2k4p":         "payments-a…6b5-x2k4p",
	} {
		if got := ShortenName(name, 20); got != want {
			t.Errorf("ShortenName(%q, 20) = %q, want %q", name, got, want)
		}
	}
}
