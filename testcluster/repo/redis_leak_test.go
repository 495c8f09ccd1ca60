package repo_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/peerhq/peer/internal/testkit/slow"
)

// A package that can reach a go-redis client compiles 3,000 wrapper methods again; lockclient/connection.go explains
// why. Only the packages that import go-redis themselves may pay that price.
func TestRedisClientsLeakIntoNoOtherPackage(t *testing.T) {
	slow.Test(t)
	const goRedis = "github.com/redis/go-redis/v9"
	wrapped := []byte(goRedis + ".cmdable.HGetAll") // peer never calls it, so only a wrapper refers to it
	out, err := exec.Command("go", "list", "-export", "-json=ImportPath,Imports,Export", "github.com/peerhq/peer/...").Output()
	if err != nil {
		t.Fatalf("go list -export: %v", err)
	}
	foundAny := false
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); {
		var pkg struct {
			ImportPath, Export string
			Imports            []string
		}
		if err := packages.Decode(&pkg); err != nil {
			t.Fatal(err)
		}
		if pkg.Export == "" { // it has only tests
			continue
		}
		compiled, err := os.ReadFile(pkg.Export)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Contains(compiled, wrapped) {
			continue
		}
		foundAny = true
		if !slices.Contains(pkg.Imports, goRedis) {
			t.Errorf("%s compiles the methods of go-redis's clients again, want none: a name that it uses leads to a client "+
				"through a field, a method or an inlined call; hide that client as lockclient/connection.go does", pkg.ImportPath)
		}
	}
	if !foundAny {
		t.Errorf("no package refers to %s, want those that use a client to: if the compiler no longer repeats the wrappers, delete this test", wrapped)
	}
}
