#!/usr/bin/python3
"""Prints the settings under /config/ whenever they change. Usage: config.py ENDPOINTS"""

import asyncio
import sys

import kvd


async def main() -> None:
    async with kvd.aio.Client(sys.argv[1]) as client, client.view("/config/") as view:
        async for settings in view:
            print(sorted(settings.items()), flush=True)


asyncio.run(main())
