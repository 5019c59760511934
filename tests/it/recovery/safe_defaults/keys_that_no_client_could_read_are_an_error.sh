# shellcheck shell=bash
echo '{"key": "color", "value": "green"}' >v2
echo '{"v3Key": "color", "value": "green", "createRevision": 1, "modRevision": 1, "version": 1}' >v3
member; fails 'v2 API is off' gryadkactl restore --lines v2
gryadkactl restore --lines v3; [[ $(gryadkactl v3 get color) == green ]]
member --enable-v2 --await-restore; gryadkactl restore --lines v2
gryadkactl v3 put other 1; gryadkactl backup both
member; fails 'v2 API is off' gryadkactl restore both
gryadkactl restore both --merge keep --prefix other
