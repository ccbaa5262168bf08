"""The rest of server.py and client.py."""
