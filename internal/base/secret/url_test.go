package secret

import "testing"

func TestOnlyParametersNamedLikeSecretsAreMasked(t *testing.T) {
	for url, want := range map[string]string{
		"http://a/health?token=x":                "http://a/health?token=(redacted)",
		"http://a/?z=%2f&API_Key=x;y#z&full&a=1": "http://a/?z=%2f&API_Key=(redacted)&full&a=1",
		"http://a/?code=x&X-Amz-Signature=y==":   "http://a/?code=(redacted)&X-Amz-Signature=(redacted)",
		"http://a/?a=1;password=x":               "http://a/?a=1;password=(redacted)",
		"http://auth/key=1?check=auth&token=":    "http://auth/key=1?check=auth&token=",
		"http://a/v1/sys/health?standbycode=200": "http://a/v1/sys/health?standbycode=200",
	} {
		if got := MaskParameters(url); got != want {
			t.Errorf("MaskParameters(%q) = %q, want %q", url, got, want)
		}
	}
}

func TestMaskPathLeavesOnlyTheHostAndPort(t *testing.T) {
	for url, want := range map[string]string{
		"http://db:80":           "http://db:80",
		"http://db:80/":          "http://db:80/",
		"https://[::1]/ping/abc": "https://[::1]/(redacted)",
		"http://db?abc":          "http://db/(redacted)",
		"http://db/?abc":         "http://db/(redacted)",
		"db:50051/grpc.Service":  "db:50051/grpc.Service",
	} {
		if got := MaskPath(url); got != want {
			t.Errorf("MaskPath(%q) = %q, want %q", url, got, want)
		}
	}
}
