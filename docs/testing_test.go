package docs

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The page's Compose file, with the command as the service. It gets one attempt each time.
func TestComposeFileForTests(t *testing.T) {
	testmain.Long(t)
	own := "export COMPOSE_FILE=compose.yml COMPOSE_PROJECT_NAME=" + dockerName(t) + "\n"
	testmain.NeedProgram(t, "docker-compose")
	self, err := os.Executable()
	require.NoError(t, err)

	file := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(page(t, "docs/testing.md"))
	require.NotNil(t, file)
	dir := t.TempDir()
	write(t, dir+"/compose.yml", changed(t, file[1],
		"redis:7-alpine", localImage+"\n    command: [redis-server, --protected-mode, 'no']",
		"my-service", localImage+"\n    volumes: ['"+self+":/redlock:ro']\n    entrypoint: [/redlock, --node-timeout, 2s]",
		"environment:", "environment:\n      REDLOCK_TEST_MAIN: 1\n      GORACE: atexit_sleep_ms=0"))
	atEnd(t, own+"cd "+dir+" && docker-compose down -v -t 0")

	out := sh(t, dir, dir, own+`set -e
docker-compose run --rm -T app run --wait 0s job -- sh -c 'echo new'
docker-compose exec -T redis redis-cli flushall
docker-compose run --rm -T -e REDLOCK_UNSAFE_TEST_MODE=false app run --wait 0s job -- sh -c 'echo too early' || echo refused
docker-compose run --rm -T app run --wait 0s job -- sh -c 'echo after another client'`)
	require.Regexp(t, `(?ms)^new$.*quarantined.*^refused$.*^after another client$`, out)
}
