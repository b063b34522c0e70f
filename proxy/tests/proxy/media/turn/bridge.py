"""A stand-in for a bridge, which returns the audio that it receives. Usage: bridge.py UFRAG_PREFIX

For each call, it prints an offer and reads the answer, each as a JSON string on one line. An empty line ends the call.
"""

import asyncio
import json
import secrets
import sys
from unittest.mock import patch

from aioice import Connection
from aiortc import RTCConfiguration, RTCPeerConnection, RTCSessionDescription


class BridgeAgent(Connection):
    """An ICE agent that, like a bridge, prefixes its ufrag and nominates the first path on which a check arrives."""

    # Newer versions of aioice define this as a read-only property.
    local_username = ""

    def __init__(self, **options) -> None:
        super().__init__(**options)
        self.local_username = sys.argv[1] + secrets.token_hex(2)
        self.first_address = None

    def check_incoming(self, message, address, protocol) -> None:
        self.first_address = self.first_address or address
        if address == self.first_address:
            super().check_incoming(message, address, protocol)

    async def query_consent(self) -> None:
        """Sends no consent checks, because aioice would end the call if their responses took longer than 500 ms."""


async def call() -> None:
    # Without an explicit list, aiortc uses a public STUN server.
    connection = RTCPeerConnection(RTCConfiguration(iceServers=[]))
    with patch("aiortc.rtcicetransport.Connection", BridgeAgent):
        audio = connection.addTransceiver("audio")
    connection.on("track", audio.sender.replaceTrack)
    await connection.setLocalDescription(await connection.createOffer())
    print(json.dumps(connection.localDescription.sdp), flush=True)

    # Like a real bridge, this one learns the client's addresses only from its connectivity checks.
    answer = json.loads(await asyncio.to_thread(input)).splitlines(keepends=True)
    answer = [line for line in answer if not line.startswith(("a=candidate:", "a=end-of-candidates"))]
    await connection.setRemoteDescription(RTCSessionDescription("".join(answer), "answer"))
    await asyncio.to_thread(input)
    await connection.close()


while True:
    asyncio.run(call())
